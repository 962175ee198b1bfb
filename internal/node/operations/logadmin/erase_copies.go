package logadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// copyReason is recorded with the deletion of a message's copy.
const copyReason = "another copy of the message was deleted"

// withDeadLetters adds to the outcome of a deletion that it includes dead letters, if the log can have any.
func (svc *Service) withDeadLetters(out api.Outcome, id geo.CommitLog) api.Outcome {
	if _, exists := svc.Configured.Named(id.Log.DeadLetterLog()); exists {
		out.Text += ". This includes their dead letters"
	}
	return out
}

// eraseCopies deletes the republished copies, the dead letters and the ledger's records of the messages that operators have removed from some logs.
func (svc *Service) eraseCopies(ctx context.Context, names []geo.LogName) error {
	index, err := svc.readErasures(ctx)
	if err != nil {
		return err
	}
	var failed []error
	for _, log := range svc.Workers.Logs() {
		if !slices.Contains(names, log.ID.Log.Base()) || !svc.deletesFrom(ctx, log) {
			continue
		}
		if err := svc.eraseCopiesIn(ctx, index, log); err != nil {
			failed = append(failed, fmt.Errorf("delete copies from %s: %w", log.ID, err))
		}
	}
	return errors.Join(append(failed, svc.eraseOrphans(ctx, index, names))...)
}

// deletesFrom reports whether this node writes a log, or leads a replica whose origin is unavailable.
func (svc *Service) deletesFrom(ctx context.Context, log *logs.Log) bool {
	standsIn := !log.IsOwn() && (log.NoOrigin() || slices.Contains(svc.Regions.Silent(), log.ID.Origin))
	return (log.IsOwn() || standsIn) && svc.CheckMayDefine() == nil && svc.Role.Writes(ctx, log)
}

func (svc *Service) eraseCopiesIn(ctx context.Context, index *erasureIndex, log *logs.Log) error {
	held, extent, err := svc.lookup(ctx, log.ID)
	if errors.Is(err, mirror.ErrNoLog) {
		return nil
	}
	if err == nil && log.IsOwn() && log.Opened() {
		err = index.repeatTrim(ctx, held, extent)
	}
	if err != nil {
		return err
	}
	if _, isDeadLetters := log.ID.Log.CutDeadLetter(); isDeadLetters {
		return svc.eraseDeadLetters(ctx, index, log, held, extent)
	}
	erased, err := index.erasedCopies(ctx, held)
	if err != nil || len(erased) == 0 {
		return err
	}
	return svc.deleteAnywhere(ctx, log.ID, geo.RangesOf(erased)) // as an operator would, so that their own copies follow
}

// repeatTrim applies a purge of the oldest entries again, which a restore or an older disk has undone.
func (index *erasureIndex) repeatTrim(ctx context.Context, held logs.Stored, extent geo.Extent) error {
	for _, p := range index.purges[held.ID().Stream()] {
		if p.Before <= extent.First || extent.Entries == 0 {
			continue
		}
		older, err := logs.Before(ctx, held, extent, p.At) // a log that was created again may reuse the offsets
		if err == nil {
			err = held.Trim(ctx, min(p.Before, older+1))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (svc *Service) eraseDeadLetters(ctx context.Context, index *erasureIndex, log *logs.Log, held logs.Stored, extent geo.Extent) error {
	var erased []geo.Offset
	for e, err := range logs.Entries(ctx, held.Checked(), extent.Range()) {
		if err != nil {
			return err
		}
		position, subject := svc.DeadLetters.Original(e)
		covered, err := index.coverCopy(ctx, position, []byte(subject), e.When())
		if err != nil {
			return err
		}
		if covered {
			erased = append(erased, e.Offset)
		}
	}
	steps := lifecycle.NewSteps(func(api.Step) {}, false)
	if log.IsOwn() && len(erased) > 0 {
		if _, err := svc.OriginLog(log.ID.Stream()); err != nil {
			return err
		}
		return svc.Erase(ctx, steps, log, copyReason, geo.RangesOf(erased))
	}
	for offsets := range slices.Chunk(geo.RangesOf(erased), maxPendingRanges) {
		if _, err := svc.delete(ctx, log.ID, api.DeleteRequest{Offsets: offsets, Reason: copyReason}, steps); err != nil {
			return err
		}
	}
	return nil
}

// openLetters returns the offsets of a log's messages that are dead letters or their retries, by group.
func (svc *Service) openLetters(ctx context.Context, id geo.CommitLog) (map[string][]geo.Offset, error) {
	offsets := map[string][]geo.Offset{}
	for _, log := range svc.Workers.Logs() {
		if log.ID.Log != id.Log.DeadLetterLog() {
			continue
		}
		held, extent, err := lifecycle.Lookup(ctx, log)
		if err != nil {
			return nil, err
		}
		if extent.Entries == 0 {
			continue
		}
		for e, err := range logs.Entries(ctx, held, extent.Range()) {
			if err != nil {
				return nil, err
			}
			position, _ := svc.DeadLetters.Original(e)
			number, isOfLog := strings.CutPrefix(position, id.Stream()+"/")
			if offset, err := strconv.ParseUint(number, 10, 63); isOfLog && err == nil {
				name := svc.DeadLetters.Group(e)
				offsets[name] = append(offsets[name], geo.Offset(offset))
			}
		}
	}
	return offsets, nil
}

// eraseOrphans removes the ledger's records of deleted messages, whether those were deleted before or after they were republished.
func (svc *Service) eraseOrphans(ctx context.Context, index *erasureIndex, names []geo.LogName) error {
	svc.purging.RLock()
	defer svc.purging.RUnlock()
	var failed error
	forgotten, err := svc.Store.Records.Ledger.Forget(ctx, func(r *ledger.Record) bool {
		if failed != nil || !slices.Contains(names, r.Log.Log.Base()) || isDelayRecord(r) {
			return false
		}
		var covered bool
		covered, failed = index.coverOrphan(ctx, r)
		return covered
	})
	if forgotten > 0 {
		svc.Store.Records.Counts.Changed.Store(true)
		svc.Log.Info("removed deleted messages from the ledger", "entries", forgotten)
	}
	if err := errors.Join(failed, err); err != nil {
		return fmt.Errorf("remove deleted messages from the ledger: %w", err)
	}
	return nil
}

func (index *erasureIndex) coverOrphan(ctx context.Context, r *ledger.Record) (bool, error) {
	x, err := index.of(ctx, r.Log)
	if err != nil {
		return false, err
	}
	if x.cover(r) {
		return true, nil
	}
	return index.coverCopy(ctx, r.RepublishedAs, r.Entry.Subject, r.RepublishedAt)
}

// eraseDelayedOriginals deletes the delayed messages from which some entries of a log were delivered. Only those entries name
// them, so this precedes their own deletion.
func (svc *Service) eraseDelayedOriginals(ctx context.Context, s lifecycle.Steps, log *logs.Log, held logs.Stored, offsets geo.Ranges) error {
	if log.Current().Later == 0 {
		return nil
	}
	originals, err := delayedOriginals(ctx, held, offsets)
	if err != nil {
		return err
	}
	for _, origin := range slices.Sorted(maps.Keys(originals)) {
		id := geo.CommitLog{Log: log.ID.Log.DelayedLog(), Queue: geo.SoleQueue, Origin: origin}
		if svc.Workers.Find(id) == nil {
			continue // a producer has set the header
		}
		slices.Sort(originals[origin])
		offsets := geo.RangesOf(slices.Compact(originals[origin]))
		err := s.Do(ctx, "delete their delayed originals in "+id.Stream(), offsets.Len(), "", func(ctx context.Context, _ func(uint64)) error {
			return svc.deleteAnywhere(ctx, id, offsets)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// delayedOriginals returns the offsets in the logs of delayed messages that some entries name, by origin.
func delayedOriginals(ctx context.Context, held logs.Stored, offsets geo.Ranges) (map[geo.Region][]geo.Offset, error) {
	originals := map[geo.Region][]geo.Offset{}
	for _, r := range offsets {
		for e, err := range logs.Entries(ctx, held, r) {
			if err != nil {
				return nil, err
			}
			origin, number, _ := strings.Cut(string(entry.Value(e.Header, schedule.Origin)), "/")
			if offset, err := strconv.ParseUint(number, 10, 63); err == nil && offset > 0 {
				originals[geo.Region(origin)] = append(originals[geo.Region(origin)], geo.Offset(offset))
			}
		}
	}
	return originals, nil
}

// deleteAnywhere deletes entries through the node's admin API, which finds the log's leader or a region that stands in for it.
func (svc *Service) deleteAnywhere(ctx context.Context, id geo.CommitLog, offsets geo.Ranges) error {
	_, extent, err := svc.lookup(ctx, id)
	if err != nil {
		return err
	}
	self, err := svc.Peers.Named(svc.Config.Node)
	if err != nil {
		return err
	}
	defer self.Close()
	for chunk := range slices.Chunk(offsets.Intersect(extent.Range()), maxPendingRanges) {
		if _, err := self.Do(ctx, api.DeleteRequest{Log: id.Stream(), Offsets: chunk, Reason: copyReason}, nil); err != nil {
			return err
		}
	}
	return nil
}
