// Package space monitors a node's free space, on its disk and in its broker's store, and reports what that allows.
//
// The thresholds are those of package disk. Below the first, replication stops. Below the second, producers are
// rejected. Both resume automatically. A Space allows everything until its first Check, which must therefore precede
// any client.
//
// Calls to Check must not overlap. All other methods are safe for concurrent use. A Space does I/O only through
// Config.Measure and Config.Stored.
package space
