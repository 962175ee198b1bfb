package logadmin

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/lifecycle"
)

const (
	// scopeTimeout limits writing or reading the records of purges.
	scopeTimeout = 20 * time.Second
	// maxScopeSubject keeps the record of a purge below the size limit of a control log.
	maxScopeSubject = 8 << 10
)

// purgeScope is the selection and the time of a purge. A deletion names only the entries that its region had, so the scope is
// kept in the control log for those that turn up in a ledger later. Exactly one of Subject, Offsets and Before is set. The JSON
// is a subset of that of a pendingPurge.
type purgeScope struct {
	Stream  string     `json:"stream"`
	Subject geo.Topic  `json:"subject,omitempty"`
	Offsets geo.Ranges `json:"offsets,omitempty"`
	Before  geo.Offset `json:"before,omitempty"`
	At      time.Time  `json:"at"`
}

func (p *pendingPurge) scope() purgeScope {
	return purgeScope{Stream: p.Stream, Subject: p.Subject, Offsets: p.Offsets, Before: p.Before, At: p.At}
}

// record writes the scope to the control log, except in a dry run. It replaces an earlier one with the same selection. Purges
// of the oldest entries may run on a schedule, so a stream has one record for all of them, with the highest offset.
func (p purgeScope) record(ctx context.Context, s lifecycle.Steps, svc *Service) error {
	if len(p.Subject) > maxScopeSubject {
		return fmt.Errorf("%w: the subject may have at most %d bytes", api.ErrBadRequest, maxScopeSubject)
	}
	if s.Dry {
		return nil
	}
	selection := sha256.Sum256(fmt.Appendf(nil, "%s %s", p.Subject, p.Offsets.List()))
	id := fmt.Sprintf("%s/%x", p.Stream, selection[:12])
	r := purgeRecord(control.PurgeRecorded, id, "entries of "+p.Stream+" are purged", p)
	r.Region = svc.Config.Region
	r.Node = svc.Config.Node
	r.At = time.Now().UTC()
	written := svc.ControlLog.PutReliable(r, func(last control.Record, _ geo.Offset) bool {
		var earlier purgeScope
		return json.Unmarshal([]byte(last.Payload), &earlier) != nil || earlier.Before <= p.Before
	})
	if p.Before > 0 { // this may be what frees a full disk, so it cannot wait for a write
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, scopeTimeout)
	defer cancel()
	select {
	case <-written:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: the purge of %s could not be recorded in the control log of %s, so nothing was deleted: see geomq status, and repeat the command", api.ErrNotReady, p.Stream, r.Region)
	}
}

// covers reports whether the purge would have deleted e if its region had held it.
func (p *purgeScope) covers(e *entry.Entry) bool {
	switch {
	case e.When().After(p.At):
		return false
	case p.Subject == "":
		return e.Offset < p.Before || p.Offsets.Contains(e.Offset)
	}
	if subject, pending := schedule.Subject(string(e.Subject)); pending {
		return p.Subject.Matches(subject)
	}
	return p.Subject.Matches(string(e.Subject))
}

// erasures are the purges and deletions of one CommitLog that a node knows.
type erasures struct {
	purges  []purgeScope
	deleted map[entry.Digest]bool
}

// cover reports whether an operator has removed the entry of r.
func (x *erasures) cover(r *ledger.Record) bool {
	var hasher entry.Hasher
	if x.deleted[hasher.Entry(&r.Entry)] {
		return true
	}
	return slices.ContainsFunc(x.purges, func(p purgeScope) bool { return p.covers(&r.Entry) })
}

// erasuresOf returns the erasures of a log, after the node has caught up with the control logs of all reachable regions.
func (svc *Service) erasuresOf(ctx context.Context, id geo.CommitLog) (*erasures, error) {
	if err := svc.awaitControlLogs(ctx); err != nil {
		return nil, err
	}
	x := &erasures{deleted: map[entry.Digest]bool{}}
	err := svc.ControlLogs.Read(ctx, func(r control.Record) {
		if r.Kind != control.PurgeRecorded && r.Kind != control.PurgeRequested {
			return
		}
		var p purgeScope
		if json.Unmarshal([]byte(r.Payload), &p) == nil && p.Stream == id.Stream() {
			x.purges = append(x.purges, p)
		}
	})
	if err != nil {
		return nil, err
	}
	numbered, err := svc.Store.Records.Deletions.All(ctx, id)
	if err != nil {
		return nil, err
	}
	provisional, err := svc.Store.Records.Provisional.All(ctx, id)
	if err != nil {
		return nil, err
	}
	for _, d := range slices.Concat(numbered, provisional) {
		for _, digest := range d.Digests {
			x.deleted[digest] = true
		}
	}
	return x, nil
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
