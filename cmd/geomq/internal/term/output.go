package term

import (
	"io"
	"os"

	"golang.org/x/term"
)

// Output is an output stream that may be a terminal.
type Output struct {
	io.Writer
	// Terminal reports whether the stream is a terminal.
	Terminal bool
	// Colour reports whether Paint emits colours.
	Colour bool
	size   func() (columns, rows int)
}

// Open returns an Output for w. lookup is normally os.LookupEnv. A non-empty NO_COLOR or TERM=dumb disables colour.
func Open(w io.Writer, lookup func(string) (string, bool)) Output {
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return Output{Writer: w}
	}
	if kind, _ := lookup("TERM"); kind == "dumb" {
		return Output{Writer: w}
	}
	none, _ := lookup("NO_COLOR")
	return Output{Writer: w, Terminal: true, Colour: none == "", size: func() (int, int) {
		columns, rows, err := term.GetSize(int(f.Fd()))
		if err != nil {
			return 0, 0
		}
		return columns, rows
	}}
}

// IsInteractive reports whether r is a terminal.
func IsInteractive(r io.Reader) bool {
	f, ok := r.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Fixed is a terminal of a fixed size over w.
func Fixed(w io.Writer, columns, rows int, colour bool) Output {
	return Output{Writer: w, Terminal: true, Colour: colour, size: func() (int, int) { return columns, rows }}
}

// Width returns the number of columns, or 0 if there is no limit.
func (o Output) Width() int {
	if o.size == nil {
		return 0
	}
	columns, _ := o.size()
	return columns
}

// Height returns the number of rows, or 0 if there is no limit.
func (o Output) Height() int {
	if o.size == nil {
		return 0
	}
	_, rows := o.size()
	return rows
}
