// Package children runs nodes and gateways as child processes on loopback, for benchmarks, demos and tests.
//
// The tail of each child's output is kept in memory. The caller must stop its children; they survive a SIGKILL of the
// parent. Process and Node are not safe for concurrent use.
package children
