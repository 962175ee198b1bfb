package logadmin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// maxClockSkew is the margin for comparing the time of a purge with that of its deletions.
const maxClockSkew = time.Minute

// replayBatch republishes entries of one part. The order of its steps matters:
//
//  1. Publish the entries, each with an ID that a repetition would give it too.
//  2. Sync the logs that received them.
//  3. Record their offsets in the control log. Before that, only the IDs prevent duplicates.
type replayBatch struct {
	*replay
	publisher *logRun
	log       *logs.Log
	extent    geo.Extent
	erased    *erasures
	// done are the offsets that were republished before, and present those of the batch at which the log has an entry.
	done, present geo.Ranges
	groups        []logs.Need
	copies        []republishedCopy // of the batch's messages
}

func (r *replay) batch(ctx context.Context, log *logs.Log, entries []entry.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	if !sys.Poll(ctx, purgePollInterval, r.svc.purging.TryLock) { // see logRun.batch
		return context.Cause(ctx)
	}
	defer r.svc.purging.Unlock()
	b, err := r.newBatch(ctx, log, entries)
	if err != nil {
		return err
	}
	if b.publisher.conn, err = dial(ctx, r.svc.Broker.Plain(connectionName)); err != nil {
		return err
	}
	defer b.publisher.conn.Close()
	var failed error
	for i := 0; i < len(entries) && failed == nil; i++ {
		if err := b.one(ctx, &entries[i]); err != nil {
			failed = fmt.Errorf("offset %d of %s: %v", entries[i].Offset, log.ID, err) // not a refusal, because others were published
		}
	}
	r.progress(r.counts.Published)
	if r.op.DryRun {
		return failed
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), scopeTimeout)
	defer cancel()
	return errors.Join(failed, b.publisher.finish(ctx))
}

// audience names the only group. One that is created again counts as another, and so does a later round.
func (r *replay) audience() string {
	if r.only == nil {
		return ""
	}
	return fmt.Sprintf("%s@%d.%d", r.only.Name, r.only.Life, r.op.Round)
}

func (r *replay) newBatch(ctx context.Context, log *logs.Log, entries []entry.Entry) (b *replayBatch, err error) {
	svc := r.svc
	b = &replayBatch{replay: r, log: log, groups: slices.CompactFunc(svc.Groups.Backlogs(log), func(a, b logs.Need) bool { return a.Name == b.Name })}
	if b.erased, err = svc.erasuresOf(ctx, log.ID); err != nil {
		return nil, err
	}
	held, extent, err := lifecycle.Lookup(ctx, log)
	if err != nil {
		return nil, err
	}
	b.extent = extent
	if log.IsOwn() && log.Leads.Load() && !log.Opened() {
		return nil, fmt.Errorf("%w: %s is not open yet%s", api.ErrNotReady, log.ID, svc.unopened(log))
	}
	hull := geo.Range{First: math.MaxInt64}
	var lost []orphan
	for i := range entries {
		hull.First = min(hull.First, entries[i].Offset)
		hull.Last = max(hull.Last, entries[i].Offset)
		if record := b.recordOf(&entries[i]); r.only == nil && b.isLost(entries[i].Offset) {
			lost = append(lost, orphanOf(record))
		}
	}
	if b.extent.Entries > 0 {
		if b.present, err = held.Present(ctx, hull.Intersect(b.extent.Range())); err != nil {
			return nil, err
		}
	}
	if err := b.checkHistory(ctx, entries, hull.Last); err != nil {
		return nil, err
	}
	b.publisher = &logRun{republisher: &republisher{svc: svc}, receivers: map[geo.CommitLog]geo.Epochs{}}
	b.publisher.returned = control.Republished{Stream: log.ID.Stream(), Group: r.audience(), Undone: r.op.Undo}
	b.copies = b.erased.copiesIn(hull)
	for _, c := range b.copies {
		if c.record.Group == r.audience() {
			b.done = b.done.Add(c.Originals())
		}
	}
	if len(lost) > 0 {
		b.publisher.copies, err = svc.findCopies(ctx, log.ID, lost)
	}
	return b, err
}

// checkHistory returns an error unless the region's copy can tell which of the entries the log has.
func (b *replayBatch) checkHistory(ctx context.Context, entries []entry.Entry, last geo.Offset) error {
	id := b.log.ID
	hasOrigin := !b.log.IsOwn() && !b.log.NoOrigin() && !slices.Contains(b.svc.Regions.Silent(), id.Origin)
	if hasOrigin && last > b.extent.Last {
		return fmt.Errorf("%w: the replica of %s in %s has not reached offset %d: wait for its link, or pass --region %s", api.ErrRefused, id, b.log.Region, last, id.Origin)
	}
	at := slices.IndexFunc(entries, func(e entry.Entry) bool { return b.present.Contains(e.Offset) })
	if at < 0 {
		return nil
	}
	stored, err := b.svc.entryAt(ctx, position{id, entries[at].Offset})
	if err == nil && stored != nil && stored.Time != entries[at].Time {
		err = fmt.Errorf("%w: %s has another message at offset %d, so the source is from another deployment or history; read it with geomq sub", api.ErrRefused, id, stored.Offset)
	}
	return err
}

// isLost reports whether the log has skipped an offset, has recorded its loss, or ends before it.
func (b *replayBatch) isLost(offset geo.Offset) bool {
	return offset > b.extent.Last || b.extent.Epochs.Skipped().Contains(offset) || b.erased.lost.Contains(offset)
}

// recordOf returns e as the ledger would have stored it.
func (b *replayBatch) recordOf(e *entry.Entry) *ledger.Record {
	r := &ledger.Record{Log: b.log.ID, Epoch: 1, Entry: *e}
	for _, epoch := range b.extent.Epochs {
		if epoch.First <= e.Offset {
			r.Epoch = epoch.Number
		}
	}
	r.ID = fmt.Sprintf("%s/%d/%d", r.Log, r.Epoch, e.Offset)
	return r
}

func (b *replayBatch) one(ctx context.Context, e *entry.Entry) error {
	// An earlier republish made this copy for one group. Its original is selected too.
	isCopy := b.only != nil && len(entry.Value(e.Header, group.OnlyHeader)) > 0
	if isCopy || (b.only != nil && !b.only.Filter().Matches(string(e.Subject))) {
		return nil
	}
	record := b.recordOf(e)
	// A replica may still have an entry that its origin has deleted.
	deletions := slices.Concat(b.erased.deletionsOf(e), b.erased.index.deletionsOfCopies(e, b.copies))
	b.noteUndone(deletions)
	switch {
	case b.done.Contains(e.Offset):
		b.counts.Repeated++
	case b.skips(deletions):
		if b.only == nil && b.isLost(e.Offset) {
			b.publisher.noteDeleted(e.Offset)
		}
	case b.only != nil:
		return b.publish(ctx, readdressed(record, b.audience(), group.OnlyHeader, b.only.Name))
	case b.present.Contains(e.Offset):
		b.counts.Present++
	case b.isLost(e.Offset):
		return b.rescue(ctx, record)
	case len(deletions) > 0:
		return b.publish(ctx, readdressed(record, "", group.ExceptHeader, strings.Join(b.processedBy(e, deletions), " ")))
	case e.Offset < b.extent.First:
		b.counts.Expired++
	default:
		return errors.New("it is damaged in the log: wait for its repair, or record its loss as geomq status says, and repeat the command")
	}
	return nil
}

func (b *replayBatch) noteUndone(deletions []purgeScope) {
	for _, d := range deletions {
		if name := d.name(); slices.Contains(b.op.Undo, name) {
			b.counts.AddUndone(name)
		}
	}
}

// skips reports whether some of a message's deletions are not named, and counts it for those.
func (b *replayBatch) skips(deletions []purgeScope) (skipped bool) {
	counted := map[string]bool{}
	for _, d := range deletions {
		if name := d.name(); !slices.Contains(b.op.Undo, name) && !counted[name] {
			counted[name] = true
			b.counts.AddDeleted(name, api.SkippedDeletion{Text: d.describe(), Messages: 1})
		}
	}
	return len(counted) > 0
}

// processedBy returns the groups that had processed a message before any of its deletions.
func (b *replayBatch) processedBy(e *entry.Entry, deletions []purgeScope) (names []string) {
	for _, g := range b.groups {
		mayHaveMissed := func(d purgeScope) bool {
			missed, known := d.Missed[g.Name]
			return !known || missed.Contains(e.Offset)
		}
		if g.Topics.Matches(string(e.Subject)) && !slices.ContainsFunc(deletions, mayHaveMissed) {
			names = append(names, g.Name)
		}
	}
	return names
}

// rescue publishes a lost message as an orphan would be, unless its producer has resent it.
func (b *replayBatch) rescue(ctx context.Context, r *ledger.Record) error {
	at, resent, err := b.svc.firstCopy(ctx, r, b.publisher.copies[r.Key()])
	if err != nil {
		return err
	}
	if !resent {
		return b.publish(ctx, r)
	}
	b.counts.Repeated++
	b.publisher.returned.Add(&r.Entry, at.log.Stream(), at.offset)
	return nil
}

func (b *replayBatch) publish(ctx context.Context, r *ledger.Record) error {
	if !b.op.DryRun {
		at, duplicate, err := b.publisher.publish(ctx, r)
		if err == nil {
			_, err = b.publisher.name(ctx, at)
		}
		if err != nil {
			return err
		}
		b.publisher.returned.Add(&r.Entry, at.log.Stream(), at.offset)
		if duplicate {
			b.counts.Repeated++
			return nil
		}
	}
	b.counts.Published++
	for _, g := range b.groups {
		if g.Topics.Matches(string(r.Entry.Subject)) && group.Receives(g.Name, r.Entry.Header) {
			b.counts.AddToGroup(g.Name, 1)
		}
	}
	return nil
}

// readdressed returns r with a header that selects groups, unless names is empty. It gets a new ID, because brokers and groups remember
// the old one, and the producer's ID moves to entry.ProducersID.
func readdressed(r *ledger.Record, audience, selector, names string) *ledger.Record {
	var header []byte
	for line := range bytes.SplitAfterSeq(r.Entry.Header, []byte("\n")) {
		switch name, _, _ := bytes.Cut(line, []byte(":")); string(name) {
		case entry.MessageID, entry.Republished, group.ExceptHeader:
		default:
			header = append(header, line...)
		}
	}
	if id := entry.Value(r.Entry.Header, entry.MessageID); len(id) > 0 {
		header = withHeader(header, entry.ProducersID, string(id), math.MaxInt)
	}
	if names != "" {
		header = withHeader(header, selector, names, math.MaxInt)
	}
	r.Entry.Header = withHeader(header, entry.MessageID, strings.TrimSuffix("republished/"+r.ID+"/"+audience, "/"), math.MaxInt)
	return r
}

// deletionsOf returns the operations that have removed a message, or would have if its region had held it. One of release 0.5.0
// recorded no scope.
func (x *erasures) deletionsOf(e *entry.Entry) (deletions []purgeScope) {
	for _, p := range x.purges {
		if p.covers(e) {
			deletions = append(deletions, p)
		}
	}
	for _, d := range x.deletions {
		if d.Block != geo.BlockOf(e.Offset) || !slices.Contains(d.Offsets, e.Offset) {
			continue
		}
		explains := func(p purgeScope) bool {
			isEarlier := cmp.Or(p.First, p.At).Before(d.When().Add(maxClockSkew))
			return len(p.Offsets) > 0 || (p.Subject != "" && isEarlier)
		}
		if !slices.ContainsFunc(deletions, explains) {
			deletions = append(deletions, purgeScope{Stream: x.stream, Offsets: geo.RangesOf(d.Offsets), At: d.When()})
		}
	}
	return deletions
}
