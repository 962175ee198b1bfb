package importer

import (
	"errors"
	"fmt"

	"geomq/client"
)

var (
	// ErrStalled is wrapped in a *Stopped if the import made no progress for Config.Patience. Run it again when the
	// broker is back.
	ErrStalled = errors.New("no progress")
	// ErrLine is wrapped in a *Stopped if a line is malformed and OnError is Stop.
	ErrLine = errors.New("a line is malformed")
	// ErrInput means that the input could not be read.
	ErrInput = errors.New("the input can't be read")
	// ErrFormat means that the input is not text, or is an ambiguous table. The error says how to correct it.
	ErrFormat  = errors.New("unsupported input format")
	errNotText = errors.New("it is not text in UTF-8, or in UTF-16 with a byte-order mark; convert another encoding " +
		"(e.g. iconv -f WINDOWS-1252 -t UTF-8, or -f UTF-16LE), save a spreadsheet as CSV, or unpack an archive (only gzip, zstd and bzip2 are read)")
	errTruncatedUTF16   = errors.New("the file ends in the middle of a UTF-16 character")
	errMixedLineEndings = errors.New("it mixes CR and LF line endings, so its rows are ambiguous; save it with one kind")
	// ErrLog means that the target log is missing, unsuitable or forbidden. It is not a problem with the input.
	ErrLog = errors.New("cannot import into the log")
	// ErrConfig means that the Config is invalid.
	ErrConfig = errors.New("invalid import configuration")
)

// Stopped is the error of a run that ended before the end of its input. It wraps the cause: ErrStalled, ErrLine,
// ErrInput, ErrFormat, ErrLog or the context's error.
type Stopped struct {
	Err error
	// Acknowledged is the number of lines known to be in the log.
	Acknowledged int
	// NextLine is the first unacknowledged line, from which to resume. It and later lines may have been stored
	// nevertheless.
	NextLine int
	// Dedupe reports whether the run used IDs that another run will recognize.
	Dedupe bool
}

func (s *Stopped) Error() string {
	text := fmt.Sprintf("import stopped: %v; %s lines are acknowledged, the next one is line %s",
		s.Err, client.Thousands(uint64(s.Acknowledged)), client.Thousands(uint64(s.NextLine)))
	if s.Dedupe {
		return text + "; run it again, and lines that are already in the log will be skipped"
	}
	return text + "; resume from there (a few later lines may be in the log already)"
}

func (s *Stopped) Unwrap() error { return s.Err }
