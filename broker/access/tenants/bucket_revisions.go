package tenants

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/partapi"
	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// maxRevisionPoll is the longest pause between two checks of AwaitRevision.
const maxRevisionPoll = 50 * time.Millisecond

// AwaitRevision blocks until this region's gets return at least a revision of a key, and reports whether they do. log is the log in
// which the home has stored that revision.
func (b *Buckets) AwaitRevision(ctx context.Context, log geo.CommitLog, key string, revision geo.Offset) bool {
	backoff := sys.Backoff{Min: time.Millisecond, Max: maxRevisionPoll}
	for ctx.Err() == nil {
		waited := b.awaitLocalOffset(ctx, log, revision)
		if b.serves(ctx, log, key, revision) {
			return true
		}
		if !waited {
			sys.Sleep(ctx, backoff.Next())
		}
	}
	return false
}

// awaitLocalOffset waits briefly until this broker's copy of a log has reached an offset. It reports whether it had to wait.
func (b *Buckets) awaitLocalOffset(ctx context.Context, log geo.CommitLog, offset geo.Offset) (waited bool) {
	store, err := b.Logs.Open(log)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, maxRevisionPoll) // the leader may be ahead of this copy
	defer cancel()
	for {
		appended := store.Appended()
		if store.Extent().Last >= offset {
			return waited
		}
		select {
		case <-appended:
			waited = true
		case <-store.Closed():
			return false
		case <-ctx.Done():
			return true
		}
	}
}

// serves executes a get as a client would. The end of the replica is not enough: it passes a revision that the home has compacted
// before it has the one that replaces it, and gets may still use the bucket's previous log.
func (b *Buckets) serves(ctx context.Context, log geo.CommitLog, key string, revision geo.Offset) bool {
	if extent, err := b.Reader.Extent(ctx, log); err == nil && extent.Last < revision {
		return false // the search for a new key would consult the whole log
	}
	bucket, _, _ := log.Log.Bucket()
	s := b.servedAs(bucket.Stream())
	if s == nil {
		return false
	}
	m, _ := s.Get(ctx, server.JSApiMsgGetRequest{LastFor: key, NoHeaders: true}) // nil after an error
	return m != nil && geo.Offset(m.Sequence) >= revision
}

// Revisions returns the entries of a key in a bucket's log, oldest first.
func (b *Buckets) Revisions(ctx context.Context, log geo.CommitLog, key string) (all []entry.Entry, err error) {
	search := partapi.Search{Topics: geo.Topics{geo.Topic(key)}, Limit: comparisonPage, Form: part.Canonical}
	for complete := false; !complete; {
		page, err := b.Reader.Search(ctx, log, search)
		if err != nil {
			return nil, err
		}
		all = append(all, page.Entries...)
		search.After = page.Through
		complete = page.Complete
	}
	return slices.DeleteFunc(all, func(e entry.Entry) bool { return string(e.Subject) != key }), nil // a key can look like a wildcard
}
