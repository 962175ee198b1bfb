// Package copyrule defines when a consumer group skips a message because it has processed a copy.
//
// Copies have the same ID, subject and body, and were stored in one log by different origins within the [Window]. A group skips a
// copy if a member has acknowledged another, or that one became a dead letter.
//
// A group's position cannot prove that, because it also has the offsets that a start, a reset, a filter, a deletion or retention
// has passed. Regions therefore exchange [Evidence] with each position. Evidence that is lost or late causes a duplicate, and never
// a skip.
//
// The package does no I/O, and its values are immutable.
package copyrule

import (
	"time"

	"geomq/geo"
)

// Window is the longest time between two copies of a message, by the clocks of their origins.
const Window = 10 * time.Minute

// Location is where a message is stored.
type Location struct {
	Part   geo.CommitLog
	Offset geo.Offset
}
