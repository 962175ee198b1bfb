package configs

import (
	"errors"
	"fmt"
	"strings"
)

// Errors wrapped by the parsers of single values.
var (
	// ErrBytes means that the argument of ParseBytes is not a size.
	ErrBytes = errors.New("not a size")
	// ErrDuration means that the argument of ParseDuration is not a duration.
	ErrDuration = errors.New("not a duration")
	// ErrGossipKey means that a GossipKey is invalid.
	ErrGossipKey = errors.New("not a gossip key")
)

// Problem is one error in a configuration.
type Problem struct {
	// Path names the field, e.g. "logs[1].topics[0]"; empty for the whole file.
	Path string `json:"path"`
	// Line is the 1-based line of the field, or of its parent if it is missing. It is 0 if unknown.
	Line int `json:"line,omitempty"`
	// Text says what is wrong and what to write instead.
	Text string `json:"text"`
}

// String formats p as "listen.nats (line 7): …".
func (p Problem) String() string {
	switch {
	case p.Path == "" && p.Line == 0:
		return p.Text
	case p.Path == "":
		return fmt.Sprintf("line %d: %s", p.Line, p.Text)
	case p.Line == 0:
		return p.Path + ": " + p.Text
	}
	return fmt.Sprintf("%s (line %d): %s", p.Path, p.Line, p.Text)
}

// Problems lists all errors in a configuration, in file order. Use errors.As to extract it from the errors of Parse,
// Load and Marshal.
type Problems []Problem

// Error returns one problem per line.
func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = p.String()
	}
	return strings.Join(lines, "\n")
}

// Err returns ps as an error, or nil if it is empty.
func (ps Problems) Err() error {
	if len(ps) == 0 {
		return nil
	}
	return ps
}

func (ps *Problems) add(path, format string, args ...any) {
	*ps = append(*ps, Problem{Path: path, Text: fmt.Sprintf(format, args...)})
}
