package api

import "testing"

func TestPausedLinkShowsTheOriginsHead(t *testing.T) {
	l := Link{State: LinkPaused, Applied: 10, Head: 10}
	CountLag(&l, &Log{First: 1, Last: 25, Entries: 25}, &Log{First: 1, Last: 10, Entries: 10})
	if *l.LagEntries != 15 || l.Head != 25 {
		t.Errorf("the lag is %d, and the head %d", *l.LagEntries, l.Head)
	}
}
