package groups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker/consume/consumers"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
)

// recordTimeout bounds how long the other groups of a log wait while an adopted position is written.
const recordTimeout = 3 * time.Second

// adoptionState tracks the conversion of a client's consumer on one log.
type adoptionState struct {
	finished uint64    // the definition's revision at which no consumer was left to convert
	pausedAt time.Time // when this node paused the client's consumer
}

// adopt takes the next step in converting a client's durable consumer, and reports whether the conversion is still in
// progress. exists says whether the group's consumer does. Each step can be repeated after a crash.
func (w *logWorker) adopt(ctx context.Context, g *group.Definition, state *consumer, exists bool) (busy bool, err error) {
	a := g.Adopt
	if a == nil || a.Log != w.ID.Log {
		return false, nil
	}
	// A consumer without a team has the same name as the group's, so it is gone once that exists. A team's consumer is
	// stored under another name, and may exist beside the group's.
	if exists && (a.Team == "" || state.adoption.finished == g.Revision) {
		return false, nil
	}
	old, err := w.held.Durable(ctx, a.Team, g.Name)
	switch {
	case errors.Is(err, consumers.ErrNoConsumer), err == nil && a.Team != "" && old.Created.UnixNano() > a.Before:
		state.adoption = adoptionState{finished: g.Revision}
		return false, nil
	case err != nil:
		return true, err
	}
	// The operation has checked this, except for consumers on a slave and those changed since.
	if why := incompatible(g, w.Log, old.Unsupported, topicsOf(w.Log, old.Settings.Topics)); why != "" {
		return true, fmt.Errorf("the consumer %s of %s cannot be adopted: %s; change or delete it", old.Settings.Name, w.ID, why)
	}
	if !old.Paused || state.adoption.pausedAt.IsZero() {
		state.adoption.pausedAt = time.Now()
		return true, w.held.PauseConsumer(ctx, old.Settings.Name)
	}
	// A consumer that is converted in place keeps its messages in flight. A replaced one would lose their acknowledgements.
	settled := old.InPlace || len(old.Acked.Open) == 0
	if !settled && time.Since(state.adoption.pausedAt) < finishTimeout {
		return true, nil
	}
	done := group.Except(old.Acked.Last, old.Acked.Open) // messages that reached the delivery limit would not have come again either
	if err := w.recordAdopted(ctx, g, done); err != nil {
		return true, err
	}
	state.moved, state.members = true, time.Now()
	if !old.InPlace {
		state.needsSkip = exists // the group's consumer must be given the new position
		return true, w.held.RemoveConsumer(ctx, old.Settings.Name)
	}
	progress := w.share(g).Progress
	marks := consumers.Marks{Life: progress.Life, Turn: noTurn}
	if progress.Turn.Region == w.Region && done.Covers(progress.Done) {
		marks.Turn = progress.Turn.Number // it only needs to be resumed
	}
	state.paused = state.adoption.pausedAt
	return true, w.held.ConvertDurable(ctx, w.consumerConfig(g), marks)
}

// topicsOf returns the topics of log that a consumer with this filter receives.
func topicsOf(log *logs.Log, filter geo.Topics) geo.Topics {
	if len(filter) == 0 {
		filter = geo.Topics{">"}
	}
	return filter.Intersect(log.Current().Topics)
}

// incompatible returns why g cannot replace a consumer of these topics, or "".
func incompatible(g *group.Definition, log *logs.Log, unsupported string, topics geo.Topics) string {
	switch want := topicsOf(log, g.Filter()); {
	case unsupported != "":
		return "it has " + unsupported + ", which a group does not support"
	case len(topics) == 0:
		return "its filter matches no topic of the log"
	case !slices.Equal(topics, want): // its position would cover messages that it has never received
		return fmt.Sprintf("it consumes %s, but the group consumes %s", topics, want)
	}
	return ""
}

// adoptedPosition is the payload of a control.GroupAdopted record.
type adoptedPosition struct {
	PositionKey
	group.Progress
}

// putInto sets the payload of r, with as much of the position as fits. The rest is saved and replicated like other progress.
func (a adoptedPosition) putInto(r *control.Record) error {
	for {
		payload, err := json.Marshal(a)
		if err != nil {
			return err
		}
		r.Payload = control.Payload(payload)
		if _, err = r.Encode(); err == nil || len(a.Done) <= 1 {
			return err
		}
		a.Done = a.Done.Prefix(len(a.Done) * 3 / 4)
	}
}

// recordAdopted adds done to the group's position and writes it to the control log. The positions file is not enough:
// it is neither flushed nor replicated, and the client's consumer is about to be deleted.
func (w *logWorker) recordAdopted(ctx context.Context, g *group.Definition, done group.Position) error {
	share := w.share(g)
	adopted := adoptedPosition{share.PositionKey, group.Progress{Life: share.Life, Turn: share.Turn, Done: share.Done.Union(done)}}
	r := control.Record{
		Kind: control.GroupAdopted, Key: fmt.Sprintf("%s/%s/%s", control.GroupAdopted, w.ID.Stream(), g.Name), Region: w.Region,
		Text: fmt.Sprintf("group %s adopted the consumer of %s in %s, which had acknowledged everything through offset %d and %d more", g.Name, w.ID, w.Region, done.Floor(), done.Above()),
	}
	if err := adopted.putInto(&r); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	select {
	case <-w.coord.Events.Record(r):
	case <-ctx.Done():
		return fmt.Errorf("record the position of the adopted consumer: %w", context.Cause(ctx))
	}
	// The consumer's clients count as members at once, or the work would move to a region that converted earlier.
	w.coord.Positions.Report(adopted.PositionKey, share.Merge(adopted.Progress), true, share.Backlog)
	w.coord.sync.saveOnce(w.coord.Positions.Save)
	w.Logger.Info(r.Text)
	return nil
}

// NoteAdopted merges the position in a control.GroupAdopted record.
func (c *Coordinator) NoteAdopted(r control.Record) {
	var adopted adoptedPosition
	if err := json.Unmarshal([]byte(r.Payload), &adopted); err != nil {
		c.Log.Warn("ignored the position of an adopted consumer", "key", r.Key, "error", err)
		return
	}
	c.Positions.AddProgress(adopted.PositionKey, adopted.Progress)
}
