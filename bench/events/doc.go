// Package events provides realistic events for benchmarks and tests, read from an NDJSON file or generated as
// encyclopedia edits.
//
// Events vary enough to give realistic compression ratios. If the file has too few, they are repeated with different
// times, amounts and users. The same arguments always give the same events.
//
// A sequence is not safe for concurrent use. An unreadable file or a line that is not a JSON object ends it with an
// error that names the file and line.
package events
