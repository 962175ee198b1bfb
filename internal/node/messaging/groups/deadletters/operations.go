package deadletters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// List returns up to limit of a group's newest dead letters from all regions, oldest first.
func (st *Store) List(ctx context.Context, name string, limit int) ([]api.DeadLetter, error) {
	var all []api.DeadLetter
	for _, log := range st.logsFor(ctx, name) {
		held, err := log.Lookup(ctx)
		if errors.Is(err, broker.ErrNoLog) {
			continue // not created yet
		}
		if err != nil {
			return nil, err
		}
		extent, err := held.Extent(ctx)
		if err != nil {
			return nil, err
		}
		some, err := read(ctx, held, extent.Range(), name)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	slices.SortStableFunc(all, func(a, b api.DeadLetter) int { return a.Time.Compare(b.Time) })
	return all[max(0, len(all)-limit):], nil
}

// logsFor returns the dead-letter logs in which the caller of an operation may use the letters of a group.
func (st *Store) logsFor(ctx context.Context, name string) (found []*logs.Log) {
	for _, log := range st.Workers.Logs() {
		if _, is := log.ID.Log.CutDeadLetter(); is && api.TeamOf(ctx).UsesGroup(name, log.ID.Log) {
			found = append(found, log)
		}
	}
	return found
}

// Failure says that a group gave up on a message in a region.
type Failure struct {
	Group  string
	Region geo.Region
}

// FailuresOf returns the failures of one message, according to the dead letters that this region holds.
func (st *Store) FailuresOf(ctx context.Context, id geo.CommitLog, offset geo.Offset) (found []Failure, err error) {
	from := fmt.Sprintf("%s/%d", id, offset)
	for _, log := range st.Workers.Logs() {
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
			name := entry.Value(e.Header, headerGroup) // a retry has none
			if len(name) > 0 && string(entry.Value(e.Header, headerFrom)) == from {
				found = append(found, Failure{Group: string(name), Region: geo.Region(entry.Value(e.Header, headerRegion))})
			}
		}
	}
	return found, nil
}

func read(ctx context.Context, held logs.Stored, r geo.Range, name string) (found []api.DeadLetter, err error) {
	for e, err := range logs.Entries(ctx, held, r) {
		if err != nil {
			return nil, err
		}
		value := func(key string) string { return string(entry.Value(e.Header, key)) }
		if value(headerGroup) != name {
			continue
		}
		header, _ := unpack(e)
		deliveries, _ := strconv.Atoi(value(HeaderDeliveries)) // 0 if absent
		found = append(found, api.DeadLetter{
			Log: held.ID().Stream(), Offset: e.Offset, From: value(headerFrom), Subject: originalSubject(header), Time: e.When(),
			Region: geo.Region(value(headerRegion)), Deliveries: deliveries, Reason: value(HeaderReason), Size: uint64(len(e.Header) + len(e.Body)),
		})
	}
	return found, nil
}

// Republish publishes this region's dead letters under their original subjects, and deletes them. The plan names the
// groups that will receive them.
func (st *Store) Republish(ctx context.Context, op api.RepublishDeadRequest, groups []*group.Definition, report api.Report) (api.Outcome, error) {
	n, err := st.resendAll(ctx, lifecycle.NewSteps(report, op.DryRun), op.Name, resender{
		step: "republish the dead letters in %s", reason: "republished", filter: op.Subject,
		plan: func(_ *logs.Log, letters []api.DeadLetter) (string, error) {
			return receivers(op.Name, letters, groups), nil
		},
		send: func(ctx context.Context, log *logs.Log, l api.DeadLetter) error {
			return st.republishOne(ctx, log.Stored(), l)
		},
	})
	outcome := api.Outcome{Entries: n}
	if err != nil {
		return outcome, err
	}
	verb := "are"
	if op.DryRun {
		verb = "would be"
	}
	outcome.Text = fmt.Sprintf("%d dead letters of group %s %s republished in %s", outcome.Entries, op.Name, verb, st.Config.Region)
	return outcome, nil
}

// resender is a way to deliver dead letters again.
type resender struct {
	step   string // the step's name, with %s for the log
	reason string // recorded with the deletion of the letters
	filter api.LetterFilter
	plan   func(*logs.Log, []api.DeadLetter) (note string, err error)
	send   func(context.Context, *logs.Log, api.DeadLetter) error
}

// resendAll sends and deletes a group's dead letters in this region's own logs, and returns their
// number. A failure in one log does not stop the others.
func (st *Store) resendAll(ctx context.Context, s lifecycle.Steps, name string, r resender) (total uint64, failed error) {
	for _, log := range st.logsFor(ctx, name) {
		if log.IsOwn() {
			n, err := st.resend(ctx, s, log, name, r)
			total, failed = total+n, errors.Join(failed, err)
		}
	}
	return total, failed
}

func (st *Store) resend(ctx context.Context, s lifecycle.Steps, log *logs.Log, name string, r resender) (uint64, error) {
	held, err := log.Lookup(ctx)
	if err != nil {
		return 0, cmp.Or(st.Writer.Open(log), err)
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return 0, err
	}
	letters, err := read(ctx, held, extent.Range(), name)
	letters = slices.DeleteFunc(letters, func(l api.DeadLetter) bool { return !r.filter.Matches(l) })
	if err != nil || len(letters) == 0 {
		return 0, err
	}
	// Checked only for logs with letters, because different brokers may lead the region's logs.
	if err := st.Writer.Open(log); errors.Is(err, api.ErrElsewhere) {
		if !s.Dry {
			return 0, fmt.Errorf("run the command again for the dead letters in %s: %w", log.ID, err)
		}
	} else if err != nil {
		return 0, err
	}
	if why := log.Gate.Why(); why != "" {
		return 0, fmt.Errorf("%w: %s is closed to producers: %s", api.ErrRefused, log.ID, why)
	}
	note, err := r.plan(log, letters)
	if err != nil {
		return 0, err
	}
	var gone geo.Ranges
	err = s.Do(ctx, fmt.Sprintf(r.step, log.ID), uint64(len(letters)), note, func(ctx context.Context, done func(uint64)) error {
		var refused []error
		for i, l := range letters {
			err := r.send(ctx, log, l)
			if err != nil {
				err = fmt.Errorf("%s/%d: %w", l.Log, l.Offset, err)
			}
			switch {
			case errors.Is(err, api.ErrRefused): // continue with the others
				refused = append(refused, err)
				continue
			case err != nil:
				return err
			}
			gone = append(gone, geo.Range{First: l.Offset, Last: l.Offset})
			done(uint64(i) + 1)
		}
		return lifecycle.PartialFailure(refused, len(letters))
	})
	gone = geo.Union(gone)
	// Delete the letters that were sent even if others failed, so that they are not sent twice.
	if len(gone) > 0 {
		// Retries are in the same log, and must be on disk before the deletion is.
		deleted := held.Flush(ctx)
		if deleted == nil {
			deleted = st.Writer.Erase(ctx, s, log, r.reason, gone)
		}
		err = errors.Join(err, deleted)
	}
	if s.Dry {
		return uint64(len(letters)), err
	}
	return gone.Len(), err
}

// receivers describes who receives the letters when they are republished.
func receivers(name string, letters []api.DeadLetter, groups []*group.Definition) string {
	var names []string
	hint := ""
	for _, g := range groups {
		if !g.Deleted && slices.ContainsFunc(letters, func(l api.DeadLetter) bool { return g.Filter().Matches(l.Subject) }) {
			names = append(names, "group "+g.Name)
			if g.Name == name {
				hint = "; to reach one group only: geomq group dead-letters retry " + name
			}
		}
	}
	return "received as new messages by " + strings.Join(append(names, "every other reader of their subjects"), ", ") + hint
}

// republishOne republishes a dead letter, with its log and offset as the message ID.
func (st *Store) republishOne(ctx context.Context, held logs.Stored, l api.DeadLetter) error {
	target := st.logFor(l.Subject)
	if target == nil {
		return fmt.Errorf("%w: no log of %s accepts the subject %s any more", api.ErrRefused, st.Config.Region, l.Subject)
	}
	for e, err := range logs.Entries(ctx, held.Checked(), geo.Range{First: l.Offset, Last: l.Offset}) {
		if err != nil {
			return err
		}
		key := fmt.Sprintf("%s/%d", l.Log, l.Offset)
		block, body := unpack(e)
		header := headerWith(block, append([][2]string{{entry.MessageID, key}}, producersID(block)...))
		if len(header) > maxHeaderBytes || int64(len(header)+len(body)) > st.MaxEntry() { // without an ID it has its original size
			header = headerWith(block, nil)
		}
		return st.Writer.Publish(ctx, target, l.Subject, header, body)
	}
	return nil
}

// logFor returns this region's origin log for a subject, or nil.
func (st *Store) logFor(subject string) *logs.Log {
	for _, log := range st.Workers.Logs() {
		if log.IsOrigin() && !log.ID.Control() && slices.ContainsFunc(log.Current().Topics, func(t geo.Topic) bool { return t.Matches(subject) }) {
			return log
		}
	}
	return nil
}
