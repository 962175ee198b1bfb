// Package sys provides operating system primitives: atomic file replacement, port reservation, CPU priority for
// producers, a cancellable sleep, retries, wakeup signals, and a supervisor of tasks.
//
// # Files
//
// While ReplaceFile runs, a reader sees either the old or the new contents.
//
// [LoadFile] and [LoadJSON] read a state file. Their error names the file. It wraps fs.ErrNotExist if the file is
// missing, and [ErrCorrupt] if it cannot be decoded. [IsMissingOrCorrupt] distinguishes both from an I/O error.
//
// [ReadSmallFile] reads a file that a user has named, and limits its size.
//
// [Evict] and [Reload] make reads return what is on the disk instead of what is in the page cache.
//
// # Ports
//
// ReservePort reserves loopback ports for servers that will listen on them later, such as child processes and libraries
// that do not accept a listener.
//
// A port is reserved by listening on the same port at another loopback address. It then appears taken to this package
// in every process, and to servers that listen on all addresses, but a server can still bind it at 127.0.0.1.
// ReserveAnyPort chooses ports below the ephemeral range. Otherwise a client that dials a stopped server could be
// assigned that same port, connect to itself, and keep the server from restarting.
//
// Where loopback has only 127.0.0.1, as on macOS, a port in the range of ReserveAnyPort is reserved by a UDP socket on
// a corresponding port above that range.
//
// # Retries and wakeups
//
// [Retry] repeats a call while its error is retryable, and returns the last error. Its [Backoff] doubles from Min to
// Max, without jitter. [Poll] repeats a call until a condition holds, and returns false if its context is cancelled.
// Both make the first call at once.
//
// A [Signal] wakes one goroutine, and merges the notifications that are pending. A [Notifier] wakes all goroutines that
// are waiting, and remembers nothing.
//
// # Lasting failures
//
// A loop that retries without a limit passes the result of each attempt to [Task.Report], and does not log it:
//
//	task := sys.Task{Name: "apply a purge", Log: stream}
//	for sys.Tick(ctx, interval) {
//		task.Report(ctx, apply(ctx))
//	}
//
// The node's [FailureMonitor] travels in the context, whose cancellation also ends the report. A loop over many logs
// reports one result for each round, so that a log that is removed leaves nothing behind.
//
// # Priority
//
// YieldToProducers gives producers CPU priority over replication links.
//
//	sys.NoteProducerWrite(since)                  // when producers are under heavy load
//	sys.YieldToProducers(func() { pack(frame) }) // a link's work
//
// While producers are busy, YieldToProducers runs one function at a time, with the fairness of a sync.Mutex. Links then
// use at most one CPU, and none starves. Otherwise YieldToProducers does not limit concurrency.
//
// These functions are safe for concurrent use. Do not wait for a peer inside YieldToProducers, because that would block
// all links. Writing to a replica's store is fine, since links share the disk anyway.
//
// The reason is that replicating an entry to two regions takes as much CPU as accepting it. On a saturated machine Go
// runs each goroutine for up to 10 ms, so acknowledgements would queue behind all active links, and nats.go reports a
// stall after 200 ms. Producers count as busy when a standalone broker accepts more than 3,000 messages in a second.
// The entries of such a burst reach other regions up to 10 ms later, and their seals up to 4 s later. The links of a
// cluster are not throttled.
package sys
