package kv

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/ledger"
)

// A region's ledger has the puts that the region once served, and that their home has lost. Two things follow for such an orphan:
//
//   - While its key has no later revision, the key has reverted, and watchers still have the orphan's value. The key is therefore
//     written again with its current value, or deleted if it has none.
//   - Once its key is purged or its bucket deleted, it is erased like the key's other values.
//
// Both are derived from the ledger and the log alone, so any node can repeat them after a crash.

// orphan identifies a put in the ledger.
type orphan struct {
	id       string
	log      geo.CommitLog
	revision geo.Offset
	closed   bool // an operator has discarded it
}

// checkLedger writes the keys again that have reverted, and removes the orphans that must be erased.
func (mgr *Manager) checkLedger(ctx context.Context) error {
	byKey, err := mgr.listOrphans(ctx)
	if err != nil {
		return err
	}
	var failed error
	erased := map[string]bool{}
	for key, orphans := range byKey {
		ids, err := mgr.checkKey(ctx, key, orphans)
		failed = cmp.Or(failed, err)
		for _, id := range ids {
			erased[id] = true
		}
	}
	if len(erased) == 0 {
		return failed
	}
	n, err := mgr.Records.Ledger.Forget(ctx, func(r *ledger.Record) bool { return erased[r.ID] })
	if n > 0 {
		mgr.Records.Counts.Changed.Store(true)
		mgr.Log.Info("removed the puts of purged keys and deleted buckets from the ledger", "entries", n)
	}
	return cmp.Or(err, failed)
}

// listOrphans returns the ledger's puts by the subjects of their keys.
func (mgr *Manager) listOrphans(ctx context.Context) (map[string][]orphan, error) {
	if possible, err := mgr.mayHaveOrphans(ctx); !possible {
		return nil, err
	}
	byKey := map[string][]orphan{}
	err := mgr.Records.Ledger.Each(ctx, ledger.Filter{}, func(r ledger.Record) error {
		if _, _, isBucket := r.Log.Log.Bucket(); isBucket {
			key := string(r.Entry.Subject)
			byKey[key] = append(byKey[key], orphan{id: r.ID, log: r.Log, revision: r.Entry.Offset, closed: r.Republished()})
		}
		return nil
	})
	if errors.Is(err, ledger.ErrRecord) { // the ledger's own checks report it
		err = nil
	}
	return byKey, err
}

// mayHaveOrphans reports whether the ledger must be read. Its counts omit the newest records, but those are still open.
func (mgr *Manager) mayHaveOrphans(ctx context.Context) (bool, error) {
	if len(mgr.All()) == 0 {
		return false, nil
	}
	for id := range mgr.Records.Counts.Counted() {
		if _, _, isBucket := id.Log.Bucket(); isBucket {
			return true, nil
		}
	}
	return mgr.Records.AnyOpen(ctx)
}

// checkKey writes a key again if it has reverted, and returns the IDs of its orphans that must be erased.
func (mgr *Manager) checkKey(ctx context.Context, key string, orphans []orphan) (erase []string, err error) {
	d, known := mgr.Of(bucketOf(key))
	if !known {
		return nil, nil
	}
	var remaining []orphan
	for _, o := range orphans {
		if (d.Deleted && d.outlives(o.log)) || o.revision <= d.Floor {
			erase = append(erase, o.id)
		} else {
			remaining = append(remaining, o)
		}
	}
	log := mgr.Workers.Find(d.Log())
	if log == nil || len(remaining) == 0 {
		return erase, nil
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		return erase, nil // it is being fetched again
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return erase, err
	}
	revisions, err := mgr.Broker.Buckets().Revisions(ctx, d.Log(), key)
	if err != nil {
		return erase, err
	}
	var current entry.Entry
	if len(revisions) > 0 {
		current = revisions[len(revisions)-1]
	}
	// Only a revision above that of the orphan reaches its watchers.
	nextRevision := max(extent.Last+1, extent.Epochs.Latest().First)
	reverted := false
	for _, o := range remaining {
		if o.mustBeErased(revisions, d.History) {
			erase = append(erase, o.id)
		}
		if current.Offset < o.revision && o.revision < nextRevision {
			reverted = true
		}
	}
	if !reverted || mgr.lost(d.Home) {
		return erase, nil
	}
	return erase, mgr.writeAgain(ctx, d, key, &current)
}

// mustBeErased reports whether the revisions of its key show that the orphan was purged. A full history of later revisions may have
// replaced a purge. An orphan is erased on that suspicion only once it is closed, because an operator must first see what was lost.
func (o orphan) mustBeErased(revisions []entry.Entry, history int) bool {
	later := 0
	for _, e := range revisions {
		if e.Offset <= o.revision {
			continue
		}
		if len(entry.Value(e.Header, nats.MsgRollup)) > 0 {
			return true
		}
		later++
	}
	return o.closed && later >= history
}

// writeAgain gives the current entry of a key a new revision. Its offset is 0 if the key has none. The put is conditional, so it
// does nothing if this region's copy is outdated, or if a client or another node writes the key first.
func (mgr *Manager) writeAgain(ctx context.Context, d Definition, key string, current *entry.Entry) error {
	m := &nats.Msg{Subject: key, Header: producerHeaders(current.Header), Data: current.Body}
	if current.Offset == 0 {
		m.Header.Set("KV-Operation", "DEL")
	}
	m.Header.Set(nats.ExpectedLastSubjSeqHdr, strconv.FormatUint(uint64(current.Offset), 10))
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	put := mgr.forward
	if d.Home == mgr.Config.Region {
		put = mgr.Store
	}
	var reply struct{ Error *jetstream.APIError }
	err := json.Unmarshal(put(ctx, m), &reply)
	if reply.Error != nil && !errors.Is(reply.Error, jetstream.ErrKeyExists) {
		err = reply.Error
	}
	if err != nil {
		return fmt.Errorf("write %s again, because it has reverted: %w", key, err)
	}
	return nil
}

// producerHeaders returns the headers of a put without those that instruct the broker, such as its condition and its ID.
func producerHeaders(block []byte) nats.Header {
	header := nats.Header{}
	for line := range strings.Lines(string(block)) {
		name, value, isField := strings.Cut(line, ":")
		if isField && !strings.HasPrefix(strings.ToLower(name), "nats-") {
			header.Add(name, strings.TrimSpace(value))
		}
	}
	return header
}
