package cluster

import "slices"

// LocalCursors is what a broker reports about its cursors.
type LocalCursors interface {
	SupportsCursors() bool
	CursorCounts() map[string]int
}

// AnnounceCursors adds local to this broker's reports. It must be called before Exchange.
func (r *Reports) AnnounceCursors(local LocalCursors) { r.cursors = local }

// CursorSupport returns how many other brokers supported cursors in their last report, and how many did not.
func (r *Reports) CursorSupport(others int) (with, without int) {
	reports := r.latest()
	slices.SortFunc(reports, func(a, b message) int { return b.at.Compare(a.at) })
	for _, m := range reports[:min(others, len(reports))] { // any further ones have been replaced
		if m.SupportsCursors {
			with++
		} else {
			without++
		}
	}
	return with, without
}

// Cursors returns the number of cursors on a stream in the newest report of a leader.
func (r *Reports) Cursors(stream string) int {
	var newest message
	for _, m := range r.latest() {
		if _, leads := m.Ends[stream]; leads && m.at.After(newest.at) {
			newest = m
		}
	}
	return newest.Cursors[stream]
}
