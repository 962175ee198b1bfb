// Package term handles terminal output: detection, size, colours, and redrawing a whole Screen or a single Live line.
//
// An output that is not a terminal never receives escape sequences. Untrusted text must pass through Clean so that it
// cannot control the terminal. Write errors are ignored.
//
// An Output is a value and may be copied. Screen and Live are not safe for concurrent use. For tests, Fixed returns a
// terminal of a given size over any io.Writer.
//
// Package table lays out aligned columns, and formats numbers, sizes and durations for geomq's tables.
//
// A table that is too wide first drops its least important columns and lists them, and only then truncates lines. Cells
// are sanitized with Clean, so they may contain untrusted text. Rows are padded or truncated to the number of
// columns.
//
// A Table is not safe for concurrent use. The formatting functions are.
package term
