// Package ends watches the last offsets of a node's open logs, and reserves offsets ahead of them in each log's
// checkpoint. After a power cut, the checkpoint bounds the offsets that may have been used.
//
// # Guarantees
//
// Whenever power fails, a log has acknowledged nothing more than Margin beyond the ceiling of its checkpoint, provided
// that a checkpoint reaches the disk within 0.1 s. watch.go has the calculation. An idle log is not queried if another
// component, such as its sealer or a link's source, has seen its extent in the last two seconds. Neither is a log whose
// last offset another broker of the cluster reports.
//
// # Concurrency and failure
//
// One goroutine calls Run. A Tail is safe for concurrent use. An unresponsive log does not delay the others. A failure
// to write a checkpoint is logged once and retried.
//
// # Testing
//
// Config consists of three functions and a channel.
package ends
