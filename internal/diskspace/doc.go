// Package disk restricts a broker's writes when its data directory runs out of space. Replicas stop first, which leaves
// the remaining space to origins, whose producers are waiting. Origins are then fenced before a write can fail.
//
// # Guarantees
//
// Thresholds.Next is a pure function with hysteresis. A state is entered when free space falls below its threshold, and
// left only when it exceeds the threshold by Thresholds.Margin, so that logs do not flap.
//
// Free space is the smaller of two fractions: that of the file system available to unprivileged processes, and that of
// the server's limit (Usage.Limit).
//
// # Concurrency
//
// Thresholds and Usage are plain values. One goroutine runs a Watcher, and any may call State.
//
// # Failure
//
// If free space cannot be measured, the state is unchanged and the error is logged once. A briefly unreadable directory
// must not stop a region.
//
// # Testing
//
// Set Config.Measure, and call Watcher.Check for each step.
//
// Package space monitors a node's free space, on its disk and in its broker's store, and reports what that allows.
//
// The thresholds are those of package disk. Below the first, replication stops. Below the second, producers are
// rejected. Both resume automatically. A Space allows everything until its first Check, which must therefore precede
// any client.
//
// Calls to Check must not overlap. All other methods are safe for concurrent use. A Space does I/O only through
// Config.Measure and Config.Stored.
package diskspace
