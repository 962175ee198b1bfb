package groups

import (
	"context"
	"maps"
	"time"

	"geomq/broker/consume/virtual"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// bookmarkInterval is how often a bookmark is sent again. Its recipients have it only in memory, and may have restarted.
	bookmarkInterval = 5 * time.Second
	// floorBytes is about the size of a bookmark's entry for one part, and of its other fields.
	floorBytes = 100
)

// sendBookmarks sends the starts of this broker's idle ordered consumers to one target, until ctx is cancelled. They are not
// positions of groups, but go to the same nodes.
func (s *positionSync) sendBookmarks(ctx context.Context, target geo.Region) {
	sent := map[string]time.Time{} // keyed by family
	for ctx.Err() == nil {
		maps.DeleteFunc(sent, func(_ string, at time.Time) bool { return time.Since(at) >= bookmarkInterval })
		all, changed := s.Broker.Virtual().Bookmarks()
		var due []virtual.Bookmark
		for _, b := range all {
			if sent[b.Family].IsZero() {
				due = append(due, b)
				sent[b.Family] = time.Now()
			}
		}
		if err := s.sendAll(ctx, target, s.bookmarkUpdates(due)); err != nil { // sendUpdates reports an unreachable target
			clear(sent)
			sys.Sleep(ctx, syncInterval)
			continue
		}
		var again <-chan time.Time
		if len(all) > 0 {
			again = time.After(bookmarkInterval)
		}
		sys.Sleep(ctx, quickInterval) // clients recreate an ordered consumer for each fetch
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// bookmarkUpdates encodes bookmarks as Updates of limited size.
func (s *positionSync) bookmarkUpdates(all []virtual.Bookmark) (messages [][]byte) {
	first, size := 0, 0
	for i, b := range all {
		size += len(b.Scope) + floorBytes*(len(b.Start.Floors)+1)
		if size >= maxUpdateBytes || i == len(all)-1 {
			messages = append(messages, encode(Update{From: s.Config.Region, Bookmarks: all[first : i+1]}))
			first = i + 1
			size = 0
		}
	}
	return messages
}
