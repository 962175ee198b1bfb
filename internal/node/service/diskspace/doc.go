// Package diskspace restricts a node's writes when its disk or its broker's store runs out of space.
//
// A Monitor has two thresholds. Below the first, replication stops, which leaves the remaining space to origins, whose
// producers are waiting. Below the second, origins are fenced before a write can fail. Both resume automatically. A
// Monitor allows everything until its first Check, which must therefore precede any client.
//
// # Guarantees
//
// Thresholds.Next is a pure function with hysteresis. A state is entered when free space falls below its threshold, and
// left only when it exceeds the threshold by Thresholds.Margin, so that logs do not flap.
//
// Free space is the smaller of two fractions: that of the file system available to unprivileged processes, and that of
// the broker's limit (Usage.Limit).
//
// # Concurrency and failure
//
// Calls to Check must not overlap. All other methods are safe for concurrent use. A Monitor does I/O only through
// Config.Measure and Config.Stored.
//
// If free space cannot be measured, the state is unchanged and a lasting error is reported. A briefly unreadable directory
// must not stop a region.
package diskspace
