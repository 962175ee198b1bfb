package logadmin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/broker"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

const (
	// maxLookups is the longest range whose entries are looked up one by one. A reader reads far ahead.
	maxLookups = 32
	// progressInterval is how often planning reports its progress.
	progressInterval = time.Second
)

// plannedDeletions returns the deletions for the selected entries. Their numbers are not set.
func plannedDeletions(ctx context.Context, s lifecycle.Steps, held logs.Stored, d deletion) (planned []geo.Deletion, err error) {
	progress := newSlowStep(s, "read the entries", d.ranges.Len())
	defer func() { progress.end(err) }()
	var read uint64
	for _, r := range d.ranges {
		err := eachDigest(ctx, held, r, func(e *entry.Entry, digest entry.Digest) error {
			progress.at(read + uint64(e.Offset-r.First))
			if !d.matches(e) {
				return nil
			}
			block := geo.BlockOf(e.Offset)
			if len(planned) == 0 || planned[len(planned)-1].Block != block {
				planned = append(planned, geo.Deletion{Block: block})
			}
			p := &planned[len(planned)-1]
			p.Offsets, p.Digests = append(p.Offsets, e.Offset), append(p.Digests, digest)
			return nil
		})
		if err != nil {
			return nil, err
		}
		read += r.Len()
	}
	return planned, nil
}

// matches reports whether d selects e. A pending message has the subject to which it will be delivered.
func (d *deletion) matches(e *entry.Entry) bool {
	if d.end != nil && e.Offset > *d.end && !e.When().Before(d.cutoff) {
		return false
	}
	if d.topic == "" {
		return true
	}
	if subject, pending := schedule.Subject(string(e.Subject)); pending {
		return d.topic.Matches(subject)
	}
	return d.topic.Matches(string(e.Subject))
}

// search returns the offsets of extent whose subjects may match topic, and those of corrupt entries that may match too.
func search(ctx context.Context, s lifecycle.Steps, b *broker.Broker, held logs.Stored, topic geo.Topic, extent geo.Range) (found, unknown geo.Ranges, err error) {
	// The subject index of a follower may lack entries. Only a retired log is purged there, by reading all of it.
	files, err := b.Store().Copy(held.ID())
	if err != nil || !held.Leads() {
		return geo.Ranges{extent}, nil, nil
	}
	topics := geo.Topics{schedule.PendingTopic(topic), topic}
	progress := newSlowStep(s, "search the subject index", uint64(len(topics))*extent.Len())
	defer func() { progress.end(err) }()
	for i, topic := range topics {
		some, corrupt, err := files.Search(topic, func(at geo.Offset) error {
			progress.at(uint64(i)*extent.Len() + geo.Range{First: extent.First, Last: min(at, extent.Last)}.Len())
			return ctx.Err()
		})
		if err != nil {
			return nil, nil, fmt.Errorf("search %s for %s: %w", held.ID(), topic, err)
		}
		found, unknown = geo.Union(found, some), geo.Union(unknown, corrupt)
	}
	return found.Intersect(extent), unknown, nil
}

// withDamage adds the damage in r that has no recorded reason. Reading the selected entries may have revealed it.
func withDamage(ctx context.Context, held logs.Stored, unknown geo.Ranges, r geo.Range) (geo.Ranges, error) {
	damaged, err := held.Damaged(ctx)
	if err != nil || len(damaged) == 0 {
		return unknown, err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	explained, err := held.Explained(ctx, extent.Epochs)
	return geo.Minus(geo.Union(unknown, damaged.Intersect(r)), explained), err
}

// eachDigest is like logs.EachDigest, but does not read beyond a short range.
func eachDigest(ctx context.Context, held logs.Stored, r geo.Range, each func(*entry.Entry, entry.Digest) error) error {
	if r.Len() > maxLookups {
		return logs.EachDigest(ctx, held, r, each)
	}
	var hasher entry.Hasher
	for i := range geo.Offset(r.Len()) {
		e, err := held.Entry(ctx, r.First+i)
		if err == nil {
			err = each(&e, hasher.Entry(&e))
		}
		if err != nil && !errors.Is(err, logstore.ErrNoEntry) {
			return err
		}
	}
	return nil
}

// slowStep reports work that changes nothing, and so also runs in a dry run. It appears as a step only if it takes long.
type slowStep struct {
	steps lifecycle.Steps
	step  api.Step // its State is empty until it has been reported
	next  time.Time
}

func newSlowStep(s lifecycle.Steps, name string, total uint64) *slowStep {
	return &slowStep{steps: s, step: api.Step{Name: name, Total: total}, next: time.Now().Add(progressInterval)}
}

func (p *slowStep) at(done uint64) {
	if now := time.Now(); now.After(p.next) {
		p.next = now.Add(progressInterval)
		p.step.State = api.StepRunning
		p.step.Done = done
		p.steps.Report(p.step)
	}
}

func (p *slowStep) end(err error) {
	switch {
	case p.step.State == "":
		return
	case err != nil:
		p.step.State, p.step.Note = api.StepFailed, err.Error()
	case p.steps.Dry:
		p.step.State, p.step.Done = api.StepPlanned, 0
	default:
		p.step.State, p.step.Done = api.StepDone, p.step.Total
	}
	p.steps.Report(p.step)
}
