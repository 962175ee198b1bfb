// Package control defines the records of a region's control log, GEOMQ@REGION, and how other regions read them.
//
// A control log is an ordinary CommitLog: one region writes it, replicas hold the same records at the same offsets, and
// other regions relay it while its origin is down. It differs in three ways. A record is fsynced before it is
// acknowledged. The log is compacted by key, so gaps are normal. And a reader of a replica sees a record only after the
// log that it refers to has been replicated far enough; a Gate holds it back until then.
//
// The package uses no clock and does no I/O. A Gate is not safe for concurrent use.
package control
