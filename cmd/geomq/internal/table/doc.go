// Package table lays out aligned columns, and formats numbers, sizes and durations for geomq's tables.
//
// A table that is too wide first drops its least important columns and lists them, and only then truncates lines. Cells
// are sanitized with term.Clean, so they may contain untrusted text. Rows are padded or truncated to the number of
// columns.
//
// A Table is not safe for concurrent use. The formatting functions are.
package table
