// Package term handles terminal output: detection, size, colours, and redrawing a whole Screen or a single Live line.
//
// An output that is not a terminal never receives escape sequences. Untrusted text must pass through Clean so that it
// cannot control the terminal. Write errors are ignored.
//
// An Output is a value and may be copied. Screen and Live are not safe for concurrent use. For tests, Fixed returns a
// terminal of a given size over any io.Writer.
package term
