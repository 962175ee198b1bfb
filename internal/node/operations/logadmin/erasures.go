package logadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/mirror"
)

// erasures are the purges and deletions of one CommitLog that a node knows.
type erasures struct {
	index   *erasureIndex
	stream  string
	created time.Time // when the local copy was
	purges  []purgeScope
	digests map[entry.Digest]bool
	// deletions and their offsets are without the recorded losses.
	deletions     []geo.Deletion
	offsets, lost geo.Ranges
	republished   []republished
}

// republished is a record of messages that were published again.
type republished struct {
	control.Republished
	at time.Time
}

// cover reports whether an operator has removed the entry of r.
func (x *erasures) cover(r *ledger.Record) bool {
	var hasher entry.Hasher
	return x.digests[hasher.Entry(&r.Entry)] || x.purged(&r.Entry)
}

func (x *erasures) purged(e *entry.Entry) bool {
	return slices.ContainsFunc(x.purges, func(p purgeScope) bool { return p.covers(e) })
}

// coverCopy reports whether an operator has removed the message at an offset, of which a copy with its subject was made at a time.
func (x *erasures) coverCopy(offset geo.Offset, subject []byte, made time.Time) bool {
	// A region that has yet to apply a purge can still make copies. But a log that was removed and created again may reuse the offset.
	isBefore := func(p purgeScope) bool { return offset < p.Before && x.created.Before(p.At) }
	if x.offsets.Contains(offset) || slices.ContainsFunc(x.purges, isBefore) {
		return true
	}
	return x.purged(&entry.Entry{Offset: offset, Subject: subject, Time: made.UnixNano()})
}

// erasureIndex has the erasures of all logs. It reads the deletions of a log when they are first needed.
type erasureIndex struct {
	svc *Service
	// These are keyed by stream.
	purges      map[string][]purgeScope
	republished map[string][]republished

	byLog map[geo.CommitLog]*erasures
}

// readErasures reads the purges and the republished offsets in the node's copies of all control logs.
func (svc *Service) readErasures(ctx context.Context) (*erasureIndex, error) {
	index := &erasureIndex{
		svc: svc, purges: map[string][]purgeScope{}, republished: map[string][]republished{}, byLog: map[geo.CommitLog]*erasures{},
	}
	err := svc.ControlLogs.Read(ctx, func(r control.Record) {
		if p, isPurge := scopeOf(r); isPurge {
			index.purges[p.Stream] = append(index.purges[p.Stream], p)
		}
		again := republished{at: r.At}
		if r.Kind == control.LogRepublished && r.Payload.Decode(&again.Republished) {
			index.republished[again.Stream] = append(index.republished[again.Stream], again)
		}
	})
	return index, err
}

func scopeOf(r control.Record) (p purgeScope, isPurge bool) {
	if r.Kind != control.PurgeRecorded && r.Kind != control.PurgeRequested {
		return p, false
	}
	return p, r.Payload.Decode(&p)
}

func (index *erasureIndex) of(ctx context.Context, id geo.CommitLog) (*erasures, error) {
	if x := index.byLog[id]; x != nil {
		return x, nil
	}
	records := index.svc.Store.Records
	numbered, err := records.Deletions.All(ctx, id)
	if err != nil {
		return nil, err
	}
	provisional, err := records.Provisional.All(ctx, id)
	if err != nil {
		return nil, err
	}
	deletions := slices.Concat(numbered, provisional)
	x := &erasures{
		index: index, stream: id.Stream(), purges: index.purges[id.Stream()], digests: map[entry.Digest]bool{}, republished: index.republished[id.Stream()],
	}
	if x.created, err = index.svc.created(ctx, id); err != nil {
		return nil, err
	}
	for _, d := range deletions {
		for _, digest := range d.Digests {
			x.digests[digest] = true
		}
	}
	all := geo.Deleted(deletions)
	x.deletions = slices.DeleteFunc(deletions, geo.Deletion.Lost)
	x.offsets = geo.Deleted(x.deletions)
	x.lost = geo.Minus(all, x.offsets)
	index.byLog[id] = x
	return x, nil
}

// created returns when the local copy of a log was created, or the current time if there is none.
func (svc *Service) created(ctx context.Context, id geo.CommitLog) (time.Time, error) {
	held, err := svc.Store.Lookup(ctx, id)
	if errors.Is(err, mirror.ErrNoLog) {
		return time.Now(), nil
	}
	if err != nil {
		return time.Time{}, err
	}
	return held.Created(ctx)
}

// coverCopy is erasures.coverCopy for the message at a position, such as "ORDERS@us-east/17" or "ORDERS@us-east/2/17". It reports
// false for any other text.
func (index *erasureIndex) coverCopy(ctx context.Context, position string, subject []byte, made time.Time) (bool, error) {
	fields := strings.Split(position, "/")
	id, badLog := geo.ParseCommitLog(fields[0])
	offset, badOffset := strconv.ParseUint(fields[len(fields)-1], 10, 63)
	if badLog != nil || badOffset != nil {
		return false, nil
	}
	x, err := index.of(ctx, id)
	if err != nil {
		return false, err
	}
	return x.coverCopy(geo.Offset(offset), subject, made), nil
}

// erasuresOf returns the erasures of a log, after the node has caught up with the control logs of all reachable regions.
func (svc *Service) erasuresOf(ctx context.Context, id geo.CommitLog) (*erasures, error) {
	if err := svc.awaitControlLogs(ctx); err != nil {
		return nil, err
	}
	index, err := svc.readErasures(ctx)
	if err != nil {
		return nil, err
	}
	return index.of(ctx, id)
}

func (svc *Service) awaitControlLogs(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, scopeTimeout)
	defer cancel()
	select {
	case <-svc.ControlLog.PutReliable(control.Record{}, nil): // writes nothing, once the region's own log has been recovered
		svc.Regions.SyncDecisions(ctx)
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %s has not caught up with the control logs, which may record a purge: see geomq link ls", api.ErrNotReady, svc.Config.Region)
	}
	return nil
}
