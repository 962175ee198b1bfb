package migrate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/sys"
)

// pollInterval is the interval at which operations check the migration's progress.
const pollInterval = 50 * time.Millisecond

// TakeLog handles an api.MigrateRequest. Once the state is recorded, the migration continues even if the operation is
// cancelled.
func (m *Migrator) TakeLog(ctx context.Context, op api.MigrateRequest, report api.Report) (api.Outcome, error) {
	t, s, err := m.find(ctx, op)
	if err != nil {
		return api.Outcome{}, err
	}
	if op.Access != nil && !op.DryRun {
		t.mu.Lock()
		t.access = op.Access
		t.mu.Unlock()
	}
	p := lifecycle.NewSteps(report, op.DryRun)
	switch {
	case op.Abort:
		return t.abort(ctx, p, s)
	case op.Lost:
		return t.abandonSource(ctx, p, s)
	}
	if op.From == "" && s.Phase == "" {
		return api.Outcome{}, fmt.Errorf("%w: %s is not migrating a stream: specify one with --from and --stream", api.ErrRefused, t.log.ID)
	}
	if s.Phase == over {
		return t.moveConsumersAgain(ctx, p, s, op)
	}
	return t.begin(ctx, p, s, op)
}

// find returns the migration of op's log and its stored state.
func (m *Migrator) find(ctx context.Context, op api.MigrateRequest) (*migration, state, error) {
	if err := m.Role.CheckLeader(); err != nil {
		return nil, state{}, err
	}
	written := m.Node.Writable(op.Log)
	if len(written) == 0 {
		return nil, state{}, m.unconfigured(ctx, op)
	}
	log := written[0]
	switch {
	case !log.Leads.Load():
		return nil, state{}, fmt.Errorf("%w: this node does not lead %s", api.ErrElsewhere, log.ID)
	case !log.Opened():
		return nil, state{}, fmt.Errorf("%w: %s is recovering: repeat the command when it is open", api.ErrRefused, log.ID)
	}
	t := m.of(log)
	s, err := t.state(ctx)
	return t, s, err
}

// unconfigured returns an error that explains how to configure the missing log.
func (m *Migrator) unconfigured(ctx context.Context, op api.MigrateRequest) error {
	topics := "the stream's subjects"
	if from, err := dial(op.From, streamOf(op), op.Access); err == nil {
		defer from.close()
		if info, err := from.info(ctx); err == nil {
			topics = strings.Join(info.Config.Subjects, ", ")
		}
	}
	return fmt.Errorf("%w: the configuration of %s has no log %s. Add it under logs: {name: %s, topics: [%s]} in all regions that should have it, restart their nodes, and repeat the command before anything is published to it",
		api.ErrNotFound, op.Region, op.Log, op.Log, topics)
}

func streamOf(op api.MigrateRequest) string {
	if op.Stream != "" {
		return op.Stream
	}
	return string(op.Log)
}

// begin starts or resumes the migration, and cuts over if op requests it.
func (mig *migration) begin(ctx context.Context, p lifecycle.Steps, s state, op api.MigrateRequest) (api.Outcome, error) {
	next := s
	if op.From != "" {
		next.From, next.Stream = op.From, streamOf(op)
	}
	access := op.Access
	if access == nil {
		access = mig.accessNow()
	}
	from, err := dial(next.From, next.Stream, access)
	if err != nil {
		return api.Outcome{}, fmt.Errorf("%w: %w", api.ErrRefused, err)
	}
	defer from.close()
	info, err := from.info(ctx)
	if err != nil {
		return api.Outcome{}, fmt.Errorf("%w: %w", api.ErrRefused, err)
	}
	f, err := mig.preflight(ctx, s, info, from.nc.MaxPayload())
	if err != nil {
		return api.Outcome{}, err
	}
	if f.settings, err = from.settings(ctx); err != nil {
		return api.Outcome{}, fmt.Errorf("%w: %w", api.ErrRefused, err)
	}
	against := blockers(f)
	if f.begun && !info.Created.Equal(s.Created) {
		against = append(against, errRecreated.Error())
	}
	if len(against) > 0 {
		return api.Outcome{}, fmt.Errorf("%w: %s cannot take over %s: %s", api.ErrRefused, mig.log.ID, next.of(), strings.Join(against, "; "))
	}
	next.Created = info.Created
	for _, w := range warnings(f) {
		step := api.Step{Name: "warning about " + w.setting, State: api.StepDone, Note: w.text, Feature: w.setting}
		if p.Dry {
			step.State = api.StepPlanned
		}
		p.Report(step)
	}
	return mig.execute(ctx, p, next, op, from, info)
}

func (mig *migration) preflight(ctx context.Context, s state, info *jetstream.StreamInfo, largest int64) (preflight, error) {
	migrator, own := mig.migrator, mig.log
	held, err := own.Lookup(ctx)
	if err != nil {
		return preflight{}, err
	}
	extent, err := held.Extent(ctx)
	f := preflight{
		stream: info.Config, state: info.State, largest: largest, log: own.Config, region: own.Region, elects: migrator.Role.HasStandbys(),
		queues: len(migrator.Node.Writable(own.ID.Log)), last: extent.Last, begun: s.Phase != "", maxSize: migrator.MaxEntry(), copied: extent.Bytes,
	}
	if s.Phase == cutting { // its subjects have been removed
		f.stream.Subjects = s.Subjects
	}
	if disk := migrator.Disk.Now(); disk.Total > 0 {
		kept := disk.Total / 100 * uint64(disk.StopReplicas)
		f.free = max(disk.Free, kept+1) - kept
	}
	return f, err
}

// execute records next and waits until the log has caught up.
func (mig *migration) execute(ctx context.Context, p lifecycle.Steps, next state, op api.MigrateRequest, from *source, info *jetstream.StreamInfo) (api.Outcome, error) {
	total, id := info.State.Msgs, mig.log.ID
	note := fmt.Sprintf("offsets %d to %d, %s", info.State.FirstSeq, info.State.LastSeq, megabytes(info.State.Bytes))
	err := p.Do(ctx, "close "+id.Stream()+" to producers", 0, "", func(ctx context.Context, _ func(uint64)) error { return mig.record(ctx, next) })
	if err == nil {
		err = p.Do(ctx, "copy the existing messages", total, note, func(ctx context.Context, done func(uint64)) error {
			return mig.await(ctx, func(s state, now *api.Migration) bool {
				if now != nil {
					done(total - min(now.Behind, total))
				}
				return s.Phase == over || s.Phase == cutting || mig.isCaughtUp()
			})
		})
	}
	if err == nil && op.CutOver {
		return mig.cutOver(ctx, p, next, info)
	}
	if err == nil && p.Dry {
		err = mig.plan(ctx, p, from, info)
	}
	out := api.Outcome{Entries: total, Text: fmt.Sprintf("%s has caught up with %s, and follows it. Clients keep using the stream until you cut over: geomq log take %s --cut-over", id, next.of(), id.Log)}
	if p.Dry {
		out.Text = fmt.Sprintf("%s would follow %s, closed to producers, until you cut over", id, next.of())
	}
	return out, err
}

// plan shows where consumers would resume if the log were opened now.
func (mig *migration) plan(ctx context.Context, p lifecycle.Steps, from *source, info *jetstream.StreamInfo) error {
	durables, err := from.durables(ctx)
	for _, d := range durables {
		p.Plan(fmt.Sprintf("resume %s at offset %d", d.Name, nextOf(d, geo.Offset(info.State.LastSeq))), 0, "at the cut-over, from its position then")
	}
	return err
}

// record stores next, which starts the copy.
func (mig *migration) record(ctx context.Context, next state) error {
	err := mig.change(ctx, func(s *state) error {
		if s.Phase == over || s.Phase == cutting { // by another operation
			return nil
		}
		next.Phase = follows
		if s.Phase == "" {
			next.Phase = begun
		}
		*s = next
		return nil
	})
	if err != nil {
		return err
	}
	mig.mu.Lock()
	mig.caughtUp = false
	mig.mu.Unlock()
	mig.wake()
	return mig.await(ctx, func(s state, _ *api.Migration) bool { return s.Phase != begun })
}

// await blocks until far reports true.
func (mig *migration) await(ctx context.Context, far func(state, *api.Migration) bool) error {
	for {
		s, err := mig.state(ctx)
		switch {
		case err != nil:
			return err
		case s.Phase == "":
			return fmt.Errorf("%w: a client has published to %s in the meantime, so its offsets are in use: migrate the stream into a log of another name", api.ErrRefused, mig.log.ID)
		case s.Phase == aborted || s.Phase == returning:
			return errors.New("another operation has aborted the migration")
		case far(s, mig.log.State().Migration):
			return nil
		}
		if err := mig.stuckNow(); err != nil {
			return fmt.Errorf("%w. %s is stalled; geomq log take %s --abort leaves the stream to its clients", err, mig.log.ID, mig.log.ID.Log)
		}
		if !sys.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
}

func (mig *migration) stuckNow() error {
	mig.mu.Lock()
	defer mig.mu.Unlock()
	return mig.stuck
}

func (mig *migration) isCaughtUp() bool {
	mig.mu.Lock()
	defer mig.mu.Unlock()
	return mig.caughtUp
}

// cutOver removes the stream's subjects, and opens the log once it has caught up.
func (mig *migration) cutOver(ctx context.Context, p lifecycle.Steps, next state, info *jetstream.StreamInfo) (api.Outcome, error) {
	id := mig.log.ID
	err := p.Do(ctx, "remove the stream's subjects, and open "+id.Stream(), 0, strings.Join(info.Config.Subjects, ", "), func(ctx context.Context, _ func(uint64)) error {
		err := mig.change(ctx, func(s *state) error {
			if s.Phase == follows {
				s.Phase, s.Subjects = cutting, info.Config.Subjects
			}
			return nil
		})
		if err != nil {
			return err
		}
		mig.wake()
		return mig.awaitOpen(ctx)
	})
	if err != nil || p.Dry {
		return api.Outcome{Text: fmt.Sprintf("%s would replace %s", id, next.of())}, err
	}
	return mig.opened(p, next, info.Config.Subjects)
}

// awaitOpen blocks until producers can write the log.
func (mig *migration) awaitOpen(ctx context.Context) error {
	err := mig.await(ctx, func(s state, _ *api.Migration) bool { return s.Phase == over })
	for err == nil && mig.log.State().Fenced != "" {
		if !sys.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
	return err
}

// opened returns the outcome of a cut-over, including how to undo it.
func (mig *migration) opened(p lifecycle.Steps, s state, subjects []string) (api.Outcome, error) {
	mig.mu.Lock()
	defer mig.mu.Unlock()
	for _, m := range mig.moved {
		p.Report(api.Step{Name: m.String(), State: api.StepDone})
	}
	out := api.Outcome{Text: fmt.Sprintf("%s has replaced %s: point its clients here", mig.log.ID, s.of())}
	if len(subjects) > 0 {
		out.Undo = []string{fmt.Sprintf("nats --server %s stream edit %s --subjects %q --force, which does not bring back what is published here", s.From, s.Stream, strings.Join(subjects, ","))}
	}
	return out, nil
}

// moveConsumersAgain handles a repeated cut-over. The stream's consumers may have advanced since the first.
func (mig *migration) moveConsumersAgain(ctx context.Context, p lifecycle.Steps, s state, op api.MigrateRequest) (api.Outcome, error) {
	if !op.CutOver {
		return api.Outcome{}, fmt.Errorf("%w: %s has taken over %s already, up to offset %d", api.ErrRefused, mig.log.ID, s.of(), s.Last)
	}
	out := api.Outcome{Text: fmt.Sprintf("%s has replaced %s; its consumers resume from their current positions there, except for those in use here", mig.log.ID, s.of())}
	err := p.Do(ctx, "move the consumers to their current positions", 0, "", func(ctx context.Context, _ func(uint64)) error {
		from, err := dial(s.From, s.Stream, mig.accessNow())
		if err != nil {
			return err
		}
		defer from.close()
		moved, err := mig.moveConsumers(ctx, from, s.Last)
		for _, m := range moved {
			p.Report(api.Step{Name: m.String(), State: api.StepDone})
		}
		return err
	})
	return out, err
}

// abandonSource opens the log with the messages copied so far, because the source server is lost.
func (mig *migration) abandonSource(ctx context.Context, p lifecycle.Steps, s state) (api.Outcome, error) {
	if !s.active() && s.Phase != aborted {
		return api.Outcome{}, fmt.Errorf("%w: %s is not migrating a stream", api.ErrRefused, mig.log.ID)
	}
	err := p.Do(ctx, "open "+mig.log.ID.Stream()+" with the messages copied so far", 0, "messages that were not copied are lost", func(ctx context.Context, _ func(uint64)) error {
		err := mig.change(ctx, func(s *state) error {
			if s.Phase != over {
				s.Phase, s.Lost = cutting, true
			}
			return nil
		})
		if err != nil {
			return err
		}
		mig.wake()
		return mig.awaitOpen(ctx)
	})
	return api.Outcome{Text: fmt.Sprintf("%s replaces %s with the messages copied so far; create the consumers manually", mig.log.ID, s.of())}, err
}

// abort leaves the stream to its clients. The log stays closed, because it holds the stream's offsets.
func (mig *migration) abort(ctx context.Context, p lifecycle.Steps, s state) (api.Outcome, error) {
	switch s.Phase {
	case "":
		return api.Outcome{}, fmt.Errorf("%w: %s is not migrating a stream", api.ErrRefused, mig.log.ID)
	case over:
		return api.Outcome{}, fmt.Errorf("%w: %s has been open since it took over %s, and may have messages that exist nowhere else: see docs/from-nats.md for how to roll back", api.ErrRefused, mig.log.ID, s.of())
	}
	err := p.Do(ctx, "leave "+s.of()+" unchanged", 0, "", func(ctx context.Context, _ func(uint64)) error {
		err := mig.change(ctx, func(s *state) error {
			if s.Phase == over {
				return fmt.Errorf("%w: it was opened in the meantime", api.ErrRefused)
			}
			s.Phase = returning
			return nil
		})
		if err != nil {
			return err
		}
		mig.wake()
		return mig.awaitReturn(ctx)
	})
	out := api.Outcome{Text: fmt.Sprintf("%s stays closed with the messages copied so far; repeat the original command to resume", mig.log.ID)}
	if s, failed := mig.state(ctx); failed == nil && s.Phase == "" && !p.Dry {
		out.Text = fmt.Sprintf("%s is empty, and accepts messages from producers again", mig.log.ID)
	}
	return out, err
}

// awaitReturn blocks until the stream has its subjects again.
func (mig *migration) awaitReturn(ctx context.Context) error {
	for {
		s, err := mig.state(ctx)
		if err != nil || s.Phase != returning {
			return err
		}
		if !sys.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
}
