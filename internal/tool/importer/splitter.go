package importer

import (
	"fmt"
	"io"

	"geomq/client"
)

// piece is one unit of the input: an object, a blank line or a fault.
type piece struct {
	// line is the line on which it starts, or the next unused number.
	line  int
	text  []byte // valid until the next call of next
	fault *Fault
	// object is set if text is known to be a valid JSON object.
	object bool
}

// splitter splits an input into pieces.
type splitter interface {
	// next returns the next piece. The piece's line is valid even with an error, which is io.EOF at the end.
	next() (piece, error)
}

// split returns the splitter for content, detecting the JSON layout if necessary. The error wraps ErrFormat or is an
// I/O error.
func split(content io.Reader, limit int, cfg *Config) (splitter, error) {
	if cfg.Format == CSV {
		return openCSV(content, limit, cfg.Separator)
	}
	return openJSON(content, limit), nil
}

func tooLong(line, length, limit int) *Fault {
	return &Fault{line, TooLong, fmt.Sprintf("%s bytes, the limit is %s", client.Thousands(uint64(length)), client.Thousands(uint64(limit)))}
}

// brokenError ends an input that is so malformed that the start of the next object cannot be found.
type brokenError struct{ detail string }

func (e *brokenError) Error() string { return e.detail }

func broken(format string, args ...any) error { return &brokenError{fmt.Sprintf(format, args...)} }
