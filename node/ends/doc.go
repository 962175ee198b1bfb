// Package ends watches where the open logs of a node end, and reserves offsets ahead of each
// end in the log's note. After a power cut, the note tells which offsets may have been used.
//
// # Guarantees
//
// Wherever the power goes, a log has acknowledged nothing that lies more than Margin beyond
// the ceiling of its note, as long as a note is on the disk within 0.1 s. watch.go has the
// sum. A log at rest is not asked for its end while somebody else, as its sealer or the
// source of a link does, has seen it in the last two seconds. Nor is one whose end another
// broker of a cluster reports.
//
// # Concurrency and failure
//
// One goroutine calls Run; a Tail may be used by any. A log whose broker doesn't answer keeps
// nobody waiting. A note that can't be written is said once, and tried again.
//
// # Testing against it
//
// Config is three functions and a channel.
package ends
