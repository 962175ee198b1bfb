// Package term handles terminal output. It detects the terminal's size and colour support, redraws a whole Screen or a
// single Live line, lays out a Table, and formats numbers, sizes and durations.
//
// An output that is not a terminal never receives escape sequences. Untrusted text must pass through Clean so that it
// cannot control the terminal; a Table does this for its cells. Write errors are ignored.
//
// A table that is too wide first drops its least important columns and lists them, and only then truncates lines. Rows
// are padded or truncated to the number of columns.
//
// An Output is a value and may be copied. Screen, Live and Table are not safe for concurrent use; the formatting
// functions are. For tests, Fixed returns a terminal of a given size over any io.Writer.
package term
