package logadmin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

const (
	// scopeTimeout limits writing or reading the records of purges.
	scopeTimeout = 20 * time.Second
	// maxScopeSubject keeps the record of a purge below the size limit of a control log.
	maxScopeSubject = 8 << 10
	// maxMissedBytes limits purgeScope.Missed for the same purpose, and maxMissedRanges each of its groups.
	maxMissedBytes  = 30 << 10
	maxMissedRanges = 256
)

// purgeScope is the selection and the time of a purge. A deletion names only the entries that its region had, so the scope is
// kept in the control log for those that turn up in a ledger later. Exactly one of Subject, Offsets and Before is set. A
// pendingPurge decodes as its scope.
type purgeScope struct {
	Stream  string     `json:"stream"`
	Subject geo.Topic  `json:"subject,omitempty"`
	Offsets geo.Ranges `json:"offsets,omitempty"`
	Before  geo.Offset `json:"before,omitempty"`
	At      time.Time  `json:"at"`
	// First is the time of the first purge with this selection, if this one has replaced it.
	First time.Time `json:"first,omitzero"`
	// Missed has, for the groups of that time, offsets that include the selected ones that they had not processed.
	Missed map[string]geo.Ranges `json:"missed,omitempty"`
}

// name identifies the purge to an operator. A purge by subject has the same name in all parts of a log.
func (p *purgeScope) name() string {
	selected := p.Stream
	if id, err := geo.ParseCommitLog(p.Stream); err == nil && p.Subject != "" {
		selected = string(id.Log)
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %s", selected, p.Subject, p.Offsets.List()))
	return fmt.Sprintf("%x", sum[:4])
}

func (p *purgeScope) describe() string {
	at := p.At.UTC().Format(time.RFC3339)
	switch {
	case p.Subject != "":
		return fmt.Sprintf("the subject %s was purged at %s", p.Subject, at)
	case p.Before > 0:
		return fmt.Sprintf("%s was purged before offset %d, last at %s", p.Stream, p.Before, at)
	}
	return fmt.Sprintf("%s of %s were deleted at %s", p.Offsets.Offsets(), p.Stream, at)
}

// setMissed derives Missed from the groups' backlogs. A group passes the holes of an earlier purge that this one replaces, so what it
// missed then is added. A group that is left out counts as having missed everything.
func (p *purgeScope) setMissed(backlogs []logs.Need, earlier *purgeScope) {
	selected := geo.Range{First: 1, Last: math.MaxInt64}
	switch {
	case p.Before > 0:
		selected.Last = p.Before - 1
	case len(p.Offsets) > 0:
		selected = geo.Range{First: p.Offsets[0].First, Last: p.Offsets[len(p.Offsets)-1].Last}
	}
	p.Missed = map[string]geo.Ranges{}
	size := 0
	for _, backlog := range backlogs {
		missed := geo.Union(p.Missed[backlog.Name], backlog.Done.Without(selected))
		if earlier != nil {
			before, existed := earlier.Missed[backlog.Name]
			if !existed {
				continue
			}
			missed = geo.Union(missed, before)
		}
		if n := len(missed); n > maxMissedRanges {
			missed = missed.Add(geo.Range{First: missed[maxMissedRanges-1].First, Last: missed[n-1].Last})
		}
		size += len(backlog.Name) + len(control.Encode(missed)) + 4
		if size > maxMissedBytes {
			delete(p.Missed, backlog.Name) // another region of the group may have added it
			return
		}
		p.Missed[backlog.Name] = missed
	}
}

func (p *pendingPurge) scope() purgeScope {
	return purgeScope{Stream: p.Stream, Subject: p.Subject, Offsets: p.Offsets, Before: p.Before, At: p.At}
}

// record writes the scope to the control log, except in a dry run. It replaces an earlier one with the same selection. Purges
// of the oldest entries may run on a schedule, so a stream has one record for all of them, with the highest offset.
func (p purgeScope) record(ctx context.Context, s lifecycle.Steps, svc *Service, log *logs.Log) error {
	if len(p.Subject) > maxScopeSubject {
		return fmt.Errorf("%w: the subject may have at most %d bytes", api.ErrBadRequest, maxScopeSubject)
	}
	if s.Dry {
		return nil
	}
	if len(p.Offsets) > maxPendingRanges {
		rest := p
		rest.Offsets = p.Offsets[maxPendingRanges:]
		if err := rest.record(ctx, s, svc, log); err != nil {
			return err
		}
		p.Offsets = p.Offsets[:maxPendingRanges]
	}
	selection := sha256.Sum256(fmt.Appendf(nil, "%s %s", p.Subject, p.Offsets.List()))
	id := fmt.Sprintf("%s/%x", p.Stream, selection[:12])
	r := purgeRecord(control.PurgeRecorded, id, "entries of "+p.Stream+" are purged", nil)
	var replaced *purgeScope
	if last, _ := svc.ControlLog.Last(r.Key); last.Payload.Decode(&replaced) && replaced != nil {
		p.First = cmp.Or(replaced.First, replaced.At)
	}
	backlogs := svc.Groups.Backlogs(log)
	letters, err := svc.openLetters(ctx, log.ID)
	if err != nil {
		backlogs = nil // an undo then reaches all groups
	}
	for i, backlog := range backlogs { // the purge deletes those letters, so their groups need the messages again
		slices.Sort(letters[backlog.Name])
		backlogs[i].Done = geo.Minus(backlog.Done, geo.RangesOf(slices.Compact(letters[backlog.Name])))
	}
	p.setMissed(backlogs, replaced)
	r.Payload = control.Encode(p)
	r.Region = svc.Config.Region
	r.Node = svc.Config.Node
	r.At = time.Now().UTC()
	written := svc.ControlLog.PutReliable(r, func(last control.Record, _ geo.Offset) bool {
		var earlier purgeScope
		return !last.Payload.Decode(&earlier) || earlier.Before <= p.Before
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
