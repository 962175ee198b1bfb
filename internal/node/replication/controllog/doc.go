// Package controllog writes a region's control log, which keeps the last record of each key, and reads the control logs
// of all regions as an event history.
//
// A Writer appends records, and a Recorder adds the node's name and the time to them. One Follower per region reads
// them. Recent holds the newest events in memory, and the control logs hold all of them. A cursor has an offset for
// each control log, so a client can resume on any node.
//
// # Guarantees
//
// A record passed to PutReliable is retried for the life of the process. A record passed to Put is dropped, with an
// error in the log, if the queue is full. Each method preserves the order of its records, and completion is signalled
// only after a flush to disk. Records that are still current are rewritten before retention removes them,
// and then name their original position in First.
//
// Every node of a region may write. A Writer reads the records of other nodes before each write, and the Log rejects a
// write whose offset is already taken. The Writer then evaluates the record's permit again and retries.
//
// # Concurrency
//
// Calls to Run must not overlap. All other methods are safe for concurrent use.
package controllog
