package tenants

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/consume/partapi"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// catchUpTimeout is how long a read waits for a copy of the mirror to receive the log's newest revision.
	catchUpTimeout = 2 * time.Second
	// comparisonWait is how long it then waits for the comparison, which continues for up to comparisonTimeout.
	comparisonWait    = time.Second
	comparisonTimeout = 10 * time.Minute
	// A comparison is reused for reuseFactor times its duration. So a small bucket is compared for nearly every watcher, and a large
	// one takes at most 5 % of a core.
	reuseFactor = 20
	// comparisonPage is the number of entries that a comparison reads from the log at a time.
	comparisonPage = 1024
	// maxChecks limits the checks that a broker runs for the others at a time. A sender repeats one that is dropped.
	maxChecks = 1024
)

// errMirrorDiffers means that a copy of a mirror must be rebuilt.
var errMirrorDiffers = errors.New("differs from its log")

// checkRequest asks a broker whether its copy of a mirror is complete up to a revision.
type checkRequest struct {
	Bucket   geo.Bucket
	Log      geo.CommitLog
	Revision geo.Offset
}

type checkReply struct{ Problem string }

func checkSubject(broker string) string { return fmt.Sprintf("$GEOMQ.BUCKETS.%x", broker) }

// ServeChecks answers the other brokers of a cluster, until the system connection is closed.
func (b *Buckets) ServeChecks() error {
	return rpc.Serve(context.Background(), b.API.System, checkSubject(b.Broker), maxChecks, func(m *nats.Msg, r checkRequest) {
		var reply checkReply
		if err := b.checkLocalCopy(context.Background(), r); err != nil {
			reply.Problem = err.Error()
		}
		rpc.Reply(m, reply)
	})
}

// checkCopies returns a temporary error unless the mirror may be read. It checks the copies of all connected brokers, because JetStream
// places a consumer on any of them.
func (s *servedBucket) checkCopies(ctx context.Context) error {
	log, current, err := s.source(ctx)
	if err != nil || !current {
		return err
	}
	request := checkRequest{Bucket: s.name, Log: log}
	if request.Revision, err = s.Logs.Newest(ctx, log, geo.Topics{s.name.Topic()}); err != nil {
		return err
	}
	brokers, err := s.Neighbours()
	if err != nil {
		return err
	}
	errs := make([]error, len(brokers))
	var checks sync.WaitGroup
	for i, broker := range brokers {
		checks.Go(func() { errs[i] = s.checkAt(ctx, broker, request) })
	}
	checks.Wait()
	for i, err := range errs {
		if err != nil {
			return s.unavailable(fmt.Sprintf("cannot be watched or listed yet, because its copy on %s %v", brokers[i], err))
		}
	}
	// A mirror that has been removed for a rebuild has no copy that could fail the check, and its successor begins empty.
	state, err := s.State(ctx, s.name)
	if err == nil && (state.Log != log.Stream() || state.Revision < uint64(request.Revision)) {
		return s.unavailable("is being rebuilt in this region")
	}
	return err
}

func (b *Buckets) checkAt(ctx context.Context, broker string, r checkRequest) error {
	if broker == b.Broker {
		return b.checkLocalCopy(ctx, r)
	}
	var reply checkReply
	isStarting := func(err error) bool { return errors.Is(err, rpc.ErrNoResponder) }
	err := sys.Retry(ctx, sys.Backoff{Min: catchUpInterval, Max: time.Second}, isStarting, func() (err error) {
		reply, err = rpc.Call[checkReply](ctx, b.API.System, checkSubject(broker), r, readTimeout)
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("could not be checked: %w", err)
	case reply.Problem != "":
		return errors.New(reply.Problem)
	}
	return nil
}

// checkLocalCopy returns nil if this broker has no copy of the mirror, or one that is current and matches the log. The error
// continues a sentence about the copy.
func (b *Buckets) checkLocalCopy(ctx context.Context, r checkRequest) error {
	store, err := b.API.LocalStore(r.Bucket.Stream())
	if err != nil {
		return nil
	}
	if err := b.Serve(r.Bucket); err != nil {
		return fmt.Errorf("could not be checked: %w", err)
	}
	s := b.servedAs(r.Bucket.Stream())
	if s == nil { // the bucket has just been deleted
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if !sys.Poll(waiting, catchUpInterval, func() bool { return lastOf(store) >= r.Revision }) {
		return fmt.Errorf("has reached only revision %d of %d", lastOf(store), r.Revision)
	}
	c := s.checks.start(store, func(ctx context.Context) error { return s.compare(ctx, r.Log, store) })
	select {
	case <-c.done:
		return c.err
	case <-time.After(comparisonWait):
	}
	if c.passedBefore {
		return nil
	}
	return errors.New("is still being compared with its log")
}

// Damage returns why this broker's copy of a bucket's mirror must be rebuilt, or nil. It only reports what reads have found.
func (b *Buckets) Damage(bucket geo.Bucket) error {
	store, err := b.API.LocalStore(bucket.Stream())
	s := b.servedAs(bucket.Stream())
	if err != nil || s == nil {
		return nil
	}
	return s.checks.damage(store)
}

// mirrorChecks has the latest comparison of a broker's copy of a mirror. The zero value is ready for use.
type mirrorChecks struct {
	mu     sync.Mutex // guards latest
	latest *comparison
}

// comparison is one run of servedBucket.compare.
type comparison struct {
	store        server.StreamStore // identifies the copy
	passedBefore bool
	done         chan struct{}
	// These are set before done is closed.
	err     error
	expires time.Time
}

// start returns the comparison that is running or still valid, or else starts one. A copy that differs never passes again, because
// JetStream may drop a corrupt message once that has been read.
func (m *mirrorChecks) start(store server.StreamStore, compare func(context.Context) error) *comparison {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := &comparison{store: store, done: make(chan struct{})}
	if c := m.latest; c != nil && c.store == store {
		if !sys.IsClosed(c.done) || time.Now().Before(c.expires) || errors.Is(c.err, errMirrorDiffers) {
			return c
		}
		next.passedBefore = c.err == nil
	}
	m.latest = next
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), comparisonTimeout) // it fails at once if the broker stops
		defer cancel()
		began := time.Now()
		if next.err = compare(ctx); next.err == nil {
			next.expires = time.Now().Add(reuseFactor * time.Since(began))
		}
		close(next.done)
	}()
	return next
}

// hasPassed reports whether the latest comparison has found a copy to match its log.
func (m *mirrorChecks) hasPassed(store server.StreamStore) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.latest
	return c != nil && c.store == store && sys.IsClosed(c.done) && c.err == nil
}

func (m *mirrorChecks) damage(store server.StreamStore) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.latest; c != nil && c.store == store && sys.IsClosed(c.done) && errors.Is(c.err, errMirrorDiffers) {
		return c.err
	}
	return nil
}

func lastOf(store server.StreamStore) geo.Offset {
	var state server.StreamState
	store.FastState(&state)
	return geo.Offset(state.LastSeq)
}

// compare reads a copy of a mirror and its log, which may both be written meanwhile. It passes the log's damaged entries.
func (s *servedBucket) compare(ctx context.Context, log geo.CommitLog, store server.StreamStore) error {
	info := s.API.CopyInfo(s.name.Stream())
	if info == nil || !isMirror(info) || info.Config.Mirror.Name != log.Stream() {
		return errors.New("is being replaced")
	}
	m := mirrorCopy{store: store, history: uint64(max(info.Config.MaxMsgsPer, 1)), last: lastOf(store)}
	search := partapi.Search{Topics: geo.Topics{s.name.Topic()}, Through: m.last, Limit: comparisonPage, Form: part.Canonical, PassDamage: true}
	var inLog []geo.Offset
	for complete := m.last == 0; !complete; {
		page, err := s.Reader.Search(ctx, log, search)
		if err != nil {
			return fmt.Errorf("could not be compared with its log: %w", err)
		}
		for i := range page.Entries {
			if err := m.checkEntry(&page.Entries[i]); err != nil {
				return err
			}
			inLog = append(inLog, page.Entries[i].Offset)
		}
		search.After = page.Through
		complete = page.Complete
	}
	if search.After < m.last { // the log is being recovered, which decides what becomes of the mirror's further revisions
		m.last = search.After
	}
	return m.each(func(revision *server.StoredMsg) error {
		if _, found := slices.BinarySearch(inLog, geo.Offset(revision.Sequence)); found {
			return nil
		}
		newest, err := s.Logs.Newest(ctx, log, geo.Topics{geo.Topic(revision.Subject)})
		if err == nil && uint64(newest) < revision.Sequence {
			return fmt.Errorf("%w, which does not have revision %d", errMirrorDiffers, revision.Sequence)
		}
		return nil // the log has compacted it, or cannot tell until its damage is repaired
	})
}

// mirrorCopy reads a broker's copy of a mirror, up to the revision last.
type mirrorCopy struct {
	store   server.StreamStore
	history uint64
	last    geo.Offset
}

// checkEntry returns nil if the copy has an entry of the log, or has dropped it because of later ones.
func (m mirrorCopy) checkEntry(e *entry.Entry) error {
	found, err := m.store.LoadMsg(uint64(e.Offset), nil)
	if err == nil {
		have := jsapi.StoredMsg(found)
		if have.Subject != string(e.Subject) || !bytes.Equal(have.Data, e.Body) {
			return fmt.Errorf("%w at revision %d", errMirrorDiffers, e.Offset)
		}
		// The mirrors of 0.5.0 received a replica's headers in the escaped form, which JetStream ignores.
		if m.history > 1 && isRollup(e.Header) && !isRollup(have.Header) {
			return fmt.Errorf("%w: it has not applied the purge at revision %d", errMirrorDiffers, e.Offset)
		}
		return nil
	}
	if m.isSuperseded(e) {
		return nil
	}
	return m.unreadable(e.Offset, err)
}

// isRollup reports whether a revision removes the earlier ones, as a purge does.
func isRollup(header []byte) bool { return len(entry.Value(header, server.JSMsgRollup)) > 0 }

func (m mirrorCopy) isSuperseded(e *entry.Entry) bool {
	key, next := string(e.Subject), uint64(e.Offset)+1
	// A purge may arrive between the steps, and leave few revisions, so its marker is looked for again at the end.
	hasRollup := func(filter string) bool {
		found, _, err := m.store.LoadNextMsg(filter, filter == ">", next, nil)
		return err == nil && isRollup(jsapi.StoredMsg(found).Header)
	}
	if hasRollup(key) {
		return true
	}
	later, _, err := m.store.NumPending(next, key, false)
	return (err == nil && later >= m.history) || hasRollup(key) || hasRollup(">")
}

// each calls check with every revision.
func (m mirrorCopy) each(check func(*server.StoredMsg) error) error {
	for next := uint64(1); next <= uint64(m.last); {
		found, _, err := m.store.LoadNextMsg(">", true, next, nil)
		if errors.Is(err, server.ErrStoreEOF) {
			return nil
		}
		if err != nil {
			return m.unreadable(geo.Offset(next), err)
		}
		revision := jsapi.StoredMsg(found)
		if revision.Sequence > uint64(m.last) {
			return nil
		}
		if err := check(revision); err != nil {
			return err
		}
		next = revision.Sequence + 1
	}
	return nil
}

func (m mirrorCopy) unreadable(revision geo.Offset, err error) error {
	if errors.Is(err, server.ErrStoreClosed) {
		return errors.New("has been closed")
	}
	return fmt.Errorf("%w: revision %d cannot be read: %w", errMirrorDiffers, revision, err)
}
