package geo

// An Anchor identifies an entry by its offset and its origin's timestamp, in nanoseconds since 1970. The zero value identifies none.
//
// A lost or reverted disk can give a log a second history, with other entries at the same offsets. Two copies that both have an
// anchor's entry share the history up to it.
type Anchor struct {
	Offset Offset `json:"offset"`
	Time   int64  `json:"time"`
}

// ConflictsWith reports whether a copy of a log has another history than a. found is that copy's last entry at or before a's
// offset, or zero.
func (a Anchor) ConflictsWith(found Anchor) bool {
	if found.Offset == a.Offset {
		return found.Time != a.Time
	}
	// The copy may only lack the entry. In the same history, however, no entry before it is newer.
	return found.Offset > 0 && found.Time > a.Time+int64(ClockTolerance)
}
