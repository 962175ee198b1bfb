package cluster

// AnnounceCursors adds the number of cursors on each stream that this broker leads to its reports. It must be called before Exchange.
func (r *Reports) AnnounceCursors(counts func() map[string]int) { r.cursors = counts }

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
