package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker/cluster"
	"geomq/broker/log/logstore"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// Queues handles an api.QueuesRequest. Once the decision is stored, the queues' leaders complete the change even if
// the operation is cancelled.
func (m *Manager) Queues(ctx context.Context, op api.QueuesRequest, report api.Report) (api.Outcome, error) {
	if err := m.Role.CheckLeader(); err != nil {
		return api.Outcome{}, err
	}
	s := lifecycle.NewSteps(report, op.DryRun)
	if err := s.Retry(ctx, "read the current queue layout", m.read); err != nil { // another node may have decided a moment ago
		return api.Outcome{}, err
	}
	log, next, err := m.wanted(op)
	if err != nil {
		return api.Outcome{}, err
	}
	now, _ := m.Known(op.Log, op.Region)
	if now.Spread != next {
		if err := m.changeable(ctx, log, now); err != nil {
			return api.Outcome{}, err
		}
		now = now.Next(next)
		const decide = "decide"
		note := fmt.Sprintf("%s permanently has the layout %q in %s", log.Name, next, op.Region)
		m.Features.Describe(ctx, s, lifecycle.Operation{Kind: lifecycle.LogQueues, Region: op.Region, Log: log.Name})
		err = s.Do(ctx, decide, 0, note, func(ctx context.Context, _ func(uint64)) error {
			return s.Retry(ctx, decide, func(ctx context.Context) error { return m.Decisions.Decide(ctx, now) })
		})
		if errors.Is(err, logstore.ErrKeyExists) {
			err = fmt.Errorf("%w: the queues of %s were changed concurrently by another operation: see geomq log ls", api.ErrRefused, log.Name)
		}
	}
	if err == nil {
		begin, total := "switch each queue to the new layout", uint64(len(now.Queues()))
		err = s.Do(ctx, begin, total, "producers wait until all queues have switched", func(ctx context.Context, _ func(uint64)) error {
			return m.await(ctx, now, func(done uint64, note string) {
				report(api.Step{Name: begin, State: api.StepRunning, Done: done, Total: total, Note: note})
			})
		})
	}
	if err != nil {
		return api.Outcome{}, err
	}
	text := "%s has the layout %q in %s"
	if s.Dry {
		text = "%s would have the layout %q in %s"
	}
	text = fmt.Sprintf(text, log.Name, next, op.Region)
	if note := m.Outdated(log); note != "" && !s.Dry {
		text += "; " + note
	}
	return api.Outcome{Text: text}, nil
}

// wanted returns the log that op names and its new layout, which is validated like a configuration.
func (m *Manager) wanted(op api.QueuesRequest) (log configs.Log, next geo.Spread, err error) {
	cfg := *m.Settings.Current()
	at := slices.IndexFunc(cfg.Logs, func(l configs.Log) bool {
		return l.Name == op.Log && slices.Contains(l.Regions, m.Config.Region)
	})
	if at < 0 {
		return log, next, fmt.Errorf("%w: region %s has no log %s", api.ErrNotFound, op.Region, op.Log)
	}
	log = cfg.Logs[at]
	cfg.Logs = slices.Clone(cfg.Logs)
	changed := &cfg.Logs[at]
	changed.Queues = op.Queues
	if now := m.SpreadOf(*changed, m.Config.Region); now.Several() {
		changed.Key = configs.Key{Token: now.Key, Header: now.Header}
	}
	switch {
	case op.KeyHeader != "":
		changed.Key = configs.Key{Header: op.KeyHeader}
	case op.KeyToken != nil:
		changed.Key = configs.Key{Token: *op.KeyToken}
	}
	if problems := cfg.Validate(); len(problems) > 0 {
		return log, next, fmt.Errorf("%w: %w", api.ErrRefused, problems)
	}
	return log, changed.Spread(), nil
}

// changeable rejects a change that would block producers.
func (m *Manager) changeable(ctx context.Context, log configs.Log, now logs.Generation) error {
	if gone := m.away(now); gone != "" { // the other queues would stay blocked
		return fmt.Errorf("%w: the queues of %s cannot be changed while %s", api.ErrRefused, log.Name, gone)
	}
	if why := m.Gate.Why(); why != "" {
		return fmt.Errorf("%w: publishing is already blocked: %s", api.ErrRefused, why)
	}
	held, err := m.Broker.CommitLogs(ctx) // includes the last known state of queues on unreachable brokers
	for _, id := range now.CommitLogs(m.Config.Region) {
		if err == nil && !m.Node.QueueOf(id).Opened() {
			err = fmt.Errorf("%s is not open: %s", id, cmp.Or(m.Node.Problem(id), "it is recovering"))
		}
		if err == nil { // its offsets are those of the stream that is being migrated
			err = checkMigration(held, id)
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrRefused, err)
	}
	return ctx.Err()
}

// checkMigration returns an error if a stream is being migrated into the queue.
func checkMigration(held []cluster.Held, id geo.CommitLog) error {
	for _, h := range held {
		if h.ID == id && h.Taking != "" {
			return fmt.Errorf("%s: %s", id, h.Taking)
		}
	}
	return nil
}

// await blocks until all queues have reached the generation and the active ones accept messages. It fails if a newer
// generation appears.
func (m *Manager) await(ctx context.Context, now logs.Generation, at func(through uint64, note string)) error {
	open := now.Spread.CommitLogs(now.Log, m.Config.Region)
	for {
		through := 0
		for _, id := range now.CommitLogs(m.Config.Region) {
			if m.arrived(ctx, id, now, open) {
				through++
			}
		}
		if through == len(now.Queues()) {
			return nil
		}
		at(uint64(through), cmp.Or(m.away(now), "producers wait until all queues have switched"))
		if newest, _ := m.Known(now.Log, m.Config.Region); newest.Number > now.Number {
			return fmt.Errorf("%w: another operation has since changed the layout of %s to %q: see geomq log ls", api.ErrRefused, now.Log, newest.Spread)
		}
		if !sys.Sleep(ctx, PollInterval) {
			return context.Cause(ctx)
		}
	}
}

func (m *Manager) arrived(ctx context.Context, id geo.CommitLog, now logs.Generation, open []geo.CommitLog) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	held, err := m.Broker.Lookup(ctx, id)
	if err != nil {
		return false
	}
	own, err := held.Extent(ctx)
	if err != nil || own.Epochs.Generation() < now.Number {
		return false
	}
	if why, err := held.Closed(ctx); err == nil && why != "" { // the log was retired, so the queue will not reopen
		return true
	}
	fenced, err := held.Fenced(ctx)
	if err != nil {
		return false
	}
	if !slices.Contains(open, id) || m.Gate.Why() != "" {
		return true
	}
	queue := m.Node.QueueOf(id)
	return !fenced && queue != nil && queue.Opened() // a new queue is not fenced while it is being recovered
}
