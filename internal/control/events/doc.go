// Package events provides the records of all regions' control logs as an event history.
//
// Recent holds the newest events in memory, and the control logs hold all of them. A cursor has an offset for each
// control log, so a client can resume on any node. Recent is safe for concurrent use.
package events
