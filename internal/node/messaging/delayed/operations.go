package delayed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/node/service/logs"
)

// lateAfter is the lateness from which a problem is reported.
const lateAfter = 30 * time.Second

// Show returns the pending messages of a log, or nil if this node does not lead it. Only the region that publishes them
// reports lateness.
func (s *Scheduler) Show(log *logs.Log) *api.Waiting {
	w := s.of(log.ID.Log)
	if w == nil || log.NoOrigin() { // no region delivers those
		return nil
	}
	return w.status(log.ID.Origin)
}

func (w *logWorker) status(origin geo.Region) *api.Waiting {
	table, _ := w.scheduler.Regions.States()
	w.mu.Lock()
	defer w.mu.Unlock()
	shown := &api.Waiting{Messages: w.machine.Count(origin)}
	if origin == w.Region {
		shown.UnconfirmedDrops = w.unconfirmed
	}
	if w.worker(table, origin) != w.Region {
		return shown
	}
	if at, any := w.machine.Next(origin); any && at.UnixMilli() > 0 { // commits and drops have no due time
		shown.LateSeconds = max(0, time.Since(at).Seconds())
	}
	why, lasts := w.failure.now(time.Now())
	shown.LateSeconds, shown.Problem = max(shown.LateSeconds, lasts.Seconds()), why
	return shown
}

// Problem describes why the messages of a log are late or cannot be dropped, or returns "".
func (s *Scheduler) Problem(log *logs.Log) string {
	w := s.of(log.ID.Log)
	if w == nil || !log.IsOwn() { // in a cluster, status shows each log as its leader sees it
		return ""
	}
	return w.problem()
}

func (w *logWorker) problem() string {
	for _, origin := range w.Regions() {
		if now := w.status(origin); now.LateSeconds > lateAfter.Seconds() {
			return fmt.Sprintf("delayed messages are up to %s late: %s", time.Duration(now.LateSeconds)*time.Second, cmp.Or(now.Problem, "the region is catching up"))
		}
	}
	settled := append(w.reachable(), w.quorum().Abandoned...)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.missing = slices.DeleteFunc(w.missing, func(r geo.Region) bool { return slices.Contains(settled, r) }); len(w.missing) > 0 {
		return fmt.Sprintf("a drop was answered with 504, because %s: start the region, or declare it down with geomq failover --force --from %s", explainMissing(w.missing), w.missing[0])
	}
	return ""
}

// Later implements api.ListDelayed.
func (s *Scheduler) Later(ctx context.Context, name string, limit int) (list api.DelayedList, err error) {
	if stream, _, listOne := strings.Cut(name, "/"); listOne {
		return s.listOne(ctx, stream, name)
	}
	found := false
	for _, log := range s.Workers.Logs() {
		target, holdsPending := log.Config.Awaited()
		if !holdsPending || !log.IsOwn() {
			continue
		}
		origins := slices.DeleteFunc(slices.Clone(log.Regions()), func(origin geo.Region) bool {
			return !selects(name, target, geo.CommitLog{Log: log.ID.Log, Origin: origin})
		})
		if len(origins) == 0 {
			continue
		}
		found = true
		w := s.loadedWorker(ctx, log.ID.Log)
		if w == nil {
			list.Missing = append(list.Missing, log.ID.Stream())
			continue
		}
		for _, origin := range origins {
			if err := w.list(ctx, origin, limit, &list); err != nil {
				return list, err
			}
		}
	}
	if !found {
		return list, s.notFound(name)
	}
	slices.SortStableFunc(list.Messages, func(a, b api.DelayedMessage) int { return a.Due.Compare(b.Due) })
	list.Messages = list.Messages[:min(limit, len(list.Messages))]
	return list, nil
}

// loadTimeout is how long a listing waits for a new leader to read the pending messages.
const loadTimeout = time.Second

// loadedWorker returns the worker for a log of pending messages, or nil if this node does not lead the log or has not
// read it yet.
func (s *Scheduler) loadedWorker(ctx context.Context, log geo.LogName) *logWorker {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	w := s.of(log)
	if w == nil || !w.awaitLoaded(ctx) {
		return nil
	}
	return w
}

// list adds up to limit of the pending messages of one origin to a list.
func (w *logWorker) list(ctx context.Context, origin geo.Region, limit int, to *api.DelayedList) error {
	some, count := w.soonest(origin, limit, w.deleted(ctx, origin))
	to.Waiting += count
	for _, m := range some {
		shown, err := w.show(ctx, m)
		if errors.Is(err, errGone) {
			continue
		}
		if err != nil {
			return err
		}
		to.Messages = append(to.Messages, shown)
	}
	return nil
}

// listOne lists a single message if it is pending, or returns its outcome.
func (s *Scheduler) listOne(ctx context.Context, stream, name string) (list api.DelayedList, err error) {
	log, _, _ := strings.Cut(stream, "@")
	w := s.of(geo.LogName(log))
	if w == nil {
		return list, s.notFound(stream)
	}
	position, err := machine.ParsePosition(name, w.ID.Log)
	if err != nil {
		return list, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	if w.known(position.Origin) < position.Offset {
		return list, fmt.Errorf("%w: %s has not read a message at %s", api.ErrNotFound, w.Region, name)
	}
	w.mu.Lock()
	m, waits := w.machine.Find(position)
	list.Outcome = string(w.machine.Outcome(position))
	w.mu.Unlock()
	if !waits {
		return list, nil
	}
	shown, err := w.show(ctx, m)
	if errors.Is(err, errGone) {
		return list, nil
	}
	return api.DelayedList{Waiting: 1, Messages: []api.DelayedMessage{shown}}, err
}

// selects reports whether name refers to the log of pending messages id, or to its target log. An empty name selects
// all.
func selects(name string, target geo.LogName, id geo.CommitLog) bool {
	if name == "" {
		return true
	}
	log, origin, hasOrigin := strings.Cut(name, "@")
	logMatches := log == string(target) || log == string(id.Log)
	originMatches := !hasOrigin || origin == string(id.Origin)
	return logMatches && originMatches
}

func (s *Scheduler) notFound(name string) error {
	for _, log := range s.Workers.Logs() {
		if target, is := log.Config.Awaited(); is && selects(name, target, log.ID) {
			return fmt.Errorf("%w: this node does not lead the log of delayed messages", api.ErrElsewhere)
		}
	}
	named, _, _ := strings.Cut(name, "@")
	if log, known := s.Configured.Named(geo.LogName(named)); known && len(log.Regions) > 0 && !slices.Contains(log.Regions, s.Config.Region) {
		return fmt.Errorf("%w: %s does not have %s: ask a node of %s, with --admin", api.ErrNotFound, s.Config.Region, named, log.Regions[0])
	}
	return fmt.Errorf("%w: delayed messages are not enabled for %s in %s: give the log the option later, or see geomq log ls", api.ErrNotFound, cmp.Or(name, "any log"), s.Config.Region)
}

// deleted returns the deleted offsets of a region's log, or nil on error. The machine keeps such messages until
// the next upkeep.
func (w *logWorker) deleted(ctx context.Context, region geo.Region) geo.Ranges {
	held, err := w.Store.Lookup(ctx, w.of(region))
	if err != nil {
		return nil
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return nil
	}
	explained, _ := held.Explained(ctx, extent.Epochs) // on error they are skipped when read
	return explained.Add(geo.Range{First: 1, Last: max(extent.First, 1) - 1})
}

// soonest returns up to limit messages of a region that are due first, and the total count. Deleted messages are
// excluded.
func (w *logWorker) soonest(region geo.Region, limit int, deleted geo.Ranges) (some []machine.Waiting, count int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	byDue := func(a, b machine.Waiting) int { return a.Due.Compare(b.Due) }
	for m := range w.machine.All(region) {
		if deleted.Contains(m.Offset) {
			continue
		}
		count++
		if some = append(some, m); len(some) >= 2*limit+1000 {
			slices.SortFunc(some, byDue)
			some = some[:limit]
		}
	}
	slices.SortFunc(some, byDue)
	return some[:min(limit, len(some))], count
}

func (w *logWorker) show(ctx context.Context, m machine.Waiting) (api.DelayedMessage, error) {
	shown := api.DelayedMessage{Log: w.of(m.Origin).Stream(), Offset: m.Offset, Due: m.Due, Asked: m.Asked}
	e, err := w.published(ctx, m.Position)
	if err != nil {
		return shown, fmt.Errorf("show %s: %w", w.messageName(m.Position), err)
	}
	shown.Subject, shown.ID = string(e.Subject), string(entry.Value(e.Header, entry.MessageID))
	if m.Half {
		shown.Producer = string(entry.Value(e.Header, schedule.Producer))
	}
	return shown, nil
}

// DropLater handles an api.DropDelayedRequest.
func (s *Scheduler) DropLater(ctx context.Context, op api.DropDelayedRequest, report api.Report) (api.Outcome, error) {
	id, err := geo.ParseCommitLog(op.Log)
	if err != nil {
		return api.Outcome{}, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	if log, _ := s.Configured.Named(id.Log); log.Later > 0 {
		return api.Outcome{}, fmt.Errorf("%w: delayed messages of %s are in %[2]s-LATER: use the name that geomq delayed ls prints", api.ErrBadRequest, id.Log)
	}
	w := s.of(id.Log)
	if w == nil {
		return api.Outcome{}, s.notFound(op.Log)
	}
	position := machine.Position{Origin: id.Origin, Offset: op.Offset}
	if op.DryRun {
		if !w.waits(position) {
			return api.Outcome{}, fmt.Errorf("%w: no message is pending at %s: see geomq delayed ls", api.ErrNotFound, w.messageName(position))
		}
		return api.Outcome{Entries: 1, Text: w.messageName(position) + " would be dropped"}, nil
	}
	answer := w.submit(ctx, schedule.Drop, position, "")
	switch {
	case answer.Error != nil && answer.Error.ErrCode == schedule.CodeUnknown:
		return api.Outcome{}, fmt.Errorf("%w: %s: %s", api.ErrNotFound, w.messageName(position), answer.Error.Description)
	case answer.Error != nil && answer.Error.Code >= 500: // not a refusal: the drop may take effect
		return api.Outcome{}, fmt.Errorf("%s: %s", w.messageName(position), answer.Error.Description)
	case answer.Error != nil:
		return api.Outcome{}, fmt.Errorf("%w: %s", api.ErrRefused, answer.Error.Description)
	case answer.Outcome == schedule.Sent:
		return api.Outcome{}, fmt.Errorf("%w: %s was already delivered", api.ErrRefused, w.messageName(position))
	case answer.Outcome == schedule.Lapsed:
		return api.Outcome{}, fmt.Errorf("%w: %s was already dead-lettered: see geomq group dead-letters", api.ErrRefused, w.messageName(position))
	}
	return api.Outcome{Entries: 1, Text: w.messageName(position) + " was dropped, and will not be delivered"}, nil
}
