package deadletters

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/node/logs"
	"geomq/node/steps"
)

// List has the newest letters of a group in all regions, at most limit, the newest last.
func (k *Keeper) List(ctx context.Context, name string, limit int) ([]admin.DeadLetter, error) {
	var all []admin.DeadLetter
	for _, d := range k.Logs() {
		if !strings.HasSuffix(string(d.ID.Log), Suffix) {
			continue
		}
		held, err := d.Lookup(ctx)
		if err != nil {
			continue // it is not there yet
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
	slices.SortStableFunc(all, func(a, b admin.DeadLetter) int { return a.Time.Compare(b.Time) })
	return all[max(0, len(all)-limit):], nil
}

func read(ctx context.Context, held logs.Stored, r geo.Range, name string) (found []admin.DeadLetter, err error) {
	for e, err := range logs.Entries(ctx, held, r) {
		if err != nil {
			return nil, err
		}
		value := func(key string) string { return string(entry.Value(e.Header, key)) }
		if value(headerGroup) != name {
			continue
		}
		deliveries, _ := strconv.Atoi(value(HeaderDeliveries)) // ours, or nobody's
		found = append(found, admin.DeadLetter{
			Log: held.ID().Stream(), Offset: e.Offset, From: value(headerFrom), Subject: value(headerSubject), Time: e.When(),
			Region: geo.Region(value(headerRegion)), Deliveries: deliveries, Reason: value(HeaderReason), Size: uint64(len(e.Header) + len(e.Body)),
		})
	}
	return found, nil
}

// Republish publishes the letters that this region holds as their origin again, under the subject
// that they had, and deletes them.
func (k *Keeper) Republish(ctx context.Context, order admin.RepublishDeadOrder, report admin.Report) (admin.Outcome, error) {
	outcome := admin.Outcome{}
	s := steps.New(report, order.DryRun)
	for _, d := range k.Logs() {
		if !d.IsOwn() || !strings.HasSuffix(string(d.ID.Log), Suffix) {
			continue
		}
		if err := k.Writer.Open(d); err != nil {
			return outcome, err
		}
		n, err := k.republish(ctx, s, d, order.Name)
		outcome.Entries += n
		if err != nil {
			return outcome, err
		}
	}
	verb := "are"
	if order.DryRun {
		verb = "would be"
	}
	outcome.Text = fmt.Sprintf("%d dead letters of group %s %s published again in %s", outcome.Entries, order.Name, verb, k.Config.Region)
	return outcome, nil
}

func (k *Keeper) republish(ctx context.Context, s steps.Steps, d *logs.Log, name string) (uint64, error) {
	held := d.Stored()
	extent, err := held.Extent(ctx)
	if err != nil {
		return 0, err
	}
	letters, err := read(ctx, held, extent.Range(), name)
	if err != nil || len(letters) == 0 {
		return 0, err
	}
	var gone geo.Ranges
	err = s.Do(ctx, "publish again what "+d.ID.Stream()+" has", uint64(len(letters)), "", func(ctx context.Context, done func(uint64)) error {
		var refused []error
		for i, l := range letters {
			err := k.revive(ctx, held, l)
			if err != nil {
				err = fmt.Errorf("%s/%d: %w", l.Log, l.Offset, err)
			}
			switch {
			case errors.Is(err, admin.ErrRefused): // the others need not wait for it
				refused = append(refused, err)
				continue
			case err != nil:
				return err
			}
			gone = gone.Add(geo.Range{First: l.Offset, Last: l.Offset})
			done(uint64(i) + 1)
		}
		return steps.NotAll(refused, len(letters))
	})
	// What was published again must not be so a second time, whatever became of the rest.
	if len(gone) > 0 {
		deleted := k.Writer.Erase(ctx, s, d, "published again", gone)
		err = errors.Join(err, deleted)
	}
	if s.Dry {
		return uint64(len(letters)), err
	}
	return gone.Len(), err
}

// revive publishes one dead letter again; its place is its key.
func (k *Keeper) revive(ctx context.Context, held logs.Stored, l admin.DeadLetter) error {
	target := k.logFor(l.Subject)
	if target == nil {
		return fmt.Errorf("%w: no log of %s takes the subject %s any more", admin.ErrRefused, k.Config.Region, l.Subject)
	}
	for e, err := range logs.Entries(ctx, held, geo.Range{First: l.Offset, Last: l.Offset}) {
		if err != nil {
			return err
		}
		key := fmt.Sprintf("%s/%d", l.Log, l.Offset)
		header := headerWith(e.Header, append([][2]string{{entry.MessageID, key}}, producersID(e.Header)...))
		if int64(len(header)+len(e.Body)) > int64(k.Config.Broker.MaxPayload)-broker.Reserve { // without a key it is as large as it was
			header = headerWith(e.Header, nil)
		}
		return k.Writer.Publish(ctx, target, l.Subject, header, e.Body)
	}
	return nil
}

// logFor is this region's own log that takes a subject, nil if there is none.
func (k *Keeper) logFor(subject string) *logs.Log {
	for _, d := range k.Logs() {
		if d.IsOrigin() && !d.ID.Control() && slices.ContainsFunc(d.Config.Topics, func(t geo.Topic) bool { return t.Matches(subject) }) {
			return d
		}
	}
	return nil
}
