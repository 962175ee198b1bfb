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
package disk
