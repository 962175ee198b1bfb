package groups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/node/logs"
	"geomq/node/steps"
)

// What a group gives up goes into a log of its own: for ORDERS that is ORDERS-DLQ, and its
// topics take dead-letters.ORDERS.>. Each region writes its own there, as in any log, and all
// regions have them.

const (
	deadSuffix  = "-DLQ"
	deadSubject = "dead-letters."
)

// Headers of a dead letter, before those of the entry itself.
const (
	deadGroup      = "Dead-Letter-Group"
	deadFrom       = "Dead-Letter-From"       // e.g. ORDERS@us-east/17
	deadTopic      = "Dead-Letter-Subject"    // of the entry
	deadDeliveries = "Dead-Letter-Deliveries" // at most so many
	deadRegion     = "Dead-Letter-Region"     // whose members gave it up
	deadReason     = "Dead-Letter-Reason"     // if one of them has said so
)

// producersID is the line with the id that an entry had from its producer, none where it had none.
func producersID(header []byte) (line [][2]string) {
	id := entry.Value(header, entry.ProducersID)
	if len(id) == 0 {
		id = entry.Value(header, entry.MessageID)
	}
	if len(id) > 0 {
		line = [][2]string{{entry.ProducersID, string(id)}}
	}
	return line
}

// deadTopicOf is under which subjects the dead letters of a log are published.
func deadTopicOf(log geo.LogName) geo.Topic { return geo.Topic(deadSubject + string(log) + ".>") }

// bury publishes what the group's members have given up as dead letters. Until one is
// acknowledged its entry counts as open, so that no region takes it for done.
func (w *work) bury(ctx context.Context, g *group.Definition, state *consumer) error {
	if len(state.acked.GivenUp) == 0 && len(state.unfit) == 0 {
		return nil
	}
	k := w.keeper
	dead := k.deadLog(w.ID.Log)
	if dead == nil {
		return fmt.Errorf("%d entries were given up, and %s has no log %s%s for them: geomq group create with the same settings says why", len(state.acked.GivenUp), k.Config.Region, w.ID.Log, deadSuffix)
	}
	var left []geo.Offset // the consumer's file says so a little later
	still := unfit{}
	for _, o := range state.acked.GivenUp {
		if state.unfit.rests(o) != nil {
			left, still[o] = append(left, o), state.unfit[o]
			continue
		}
		err := w.buryOne(ctx, g, dead, o)
		if errors.Is(err, admin.ErrRefused) { // the others need not wait for it
			left, still[o] = append(left, o), refusal{err, time.Now()}
			continue
		}
		if err == nil {
			err = w.held.AckGivenUp(ctx, g.Name, o)
		}
		if err != nil {
			return fmt.Errorf("make a dead letter of offset %d: %w", o, err)
		}
	}
	if count := len(state.acked.GivenUp) - len(left); count > 0 {
		w.Logger.Warn("a consumer group gave entries up: see geomq group dead-letters ls", "group", g.Name, "entries", count)
	}
	state.acked.GivenUp, state.unfit = left, still
	w.showUnburied(g.Name, state.unfit.text(g.Name, w.ID))
	return nil
}

// unfitPause parts two tries to make a dead letter of an entry that was refused as one.
const unfitPause = time.Minute

// unfit are entries that were given up and refused as dead letters. They count as open.
type unfit map[geo.Offset]refusal

type refusal struct {
	why error
	at  time.Time
}

// rests tells why nothing is tried with an entry now, nil if it may be.
func (u unfit) rests(o geo.Offset) error {
	if r := u[o]; time.Since(r.at) < unfitPause {
		return r.why
	}
	return nil
}

// text says to a person what there is, or nothing.
func (u unfit) text(group string, log geo.CommitLog) string {
	if len(u) == 0 {
		return ""
	}
	offsets := slices.Sorted(maps.Keys(u))
	return fmt.Sprintf("group %s gave up %d entries that can't become dead letters, stay here and count as open; the first is offset %d: %v. Work on it by hand, then delete it: geomq log delete %s %d",
		group, len(offsets), offsets[0], u[offsets[0]].why, log, offsets[0])
}

// showUnburied keeps the text of a group for the admin API.
func (d *served) showUnburied(group, text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unburied[group] = text; text == "" {
		delete(d.unburied, group)
	}
}

// LargestLetter is the largest dead letter, header and body together: its headers are longer
// than those of the entry of which it is made.
func LargestLetter(cfg *configs.Config) int64 {
	return int64(cfg.Broker.MaxPayload) - broker.LeastReserve
}

func (w *work) buryOne(ctx context.Context, g *group.Definition, dead *logs.Log, o geo.Offset) error {
	for e, err := range logs.Entries(ctx, w.held, geo.Range{First: o, Last: o}) {
		if err != nil {
			return err
		}
		return bury(ctx, w.keeper, dead, g.Name, fmt.Sprintf("%s/%d", w.ID, o), e, [2]string{deadDeliveries, strconv.Itoa(g.MaxDeliver)})
	}
	return nil // retention has taken it meanwhile
}

// bury publishes the dead letter of an entry that who was to work on it gave up.
func bury(ctx context.Context, k *Keeper, dead *logs.Log, who, from string, e *entry.Entry, more ...[2]string) error {
	lines := append([][2]string{
		{entry.MessageID, who + "/" + from}, {deadGroup, who}, {deadFrom, from}, {deadTopic, string(e.Subject)}, {deadRegion, string(k.Config.Region)},
	}, more...)
	subject := fmt.Sprintf("%s%s.%s.%s", deadSubject, strings.TrimSuffix(string(dead.ID.Log), deadSuffix), who, e.Subject)
	most := LargestLetter(k.Config)
	header := headerWith(e.Header, append(lines, producersID(e.Header)...))
	if int64(len(header)+len(e.Body)) > most {
		header = headerWith(e.Header, lines)
	}
	if size := int64(len(header) + len(e.Body)); size > most {
		return fmt.Errorf("%w: it would have %d bytes with its headers, %d more than broker.max_payload has room for", admin.ErrRefused, size, size-most)
	}
	return k.Writer.Publish(ctx, dead, subject, header, e.Body)
}

// headerWith is an entry's header block with lines in front, and without what was said to
// the stream in which it stood or comes from an earlier burial.
func headerWith(block []byte, lines [][2]string) []byte {
	header := []byte(entry.HeaderStart)
	for _, l := range lines {
		header = fmt.Appendf(header, "%s: %s\r\n", l[0], l[1])
	}
	for line := range bytes.SplitAfterSeq(bytes.TrimPrefix(block, []byte(entry.HeaderStart)), []byte("\n")) {
		name, _, named := bytes.Cut(bytes.ToLower(line), []byte(":"))
		if named && !bytes.HasPrefix(name, []byte("nats-")) && !bytes.HasPrefix(name, []byte("dead-letter-")) {
			header = append(header, line...)
		}
	}
	if len(header) == len(entry.HeaderStart) {
		return nil
	}
	return append(header, "\r\n"...)
}

// DeadLetters implements admin.GroupKeeper.
func (o Orders) DeadLetters(ctx context.Context, name string, limit int) ([]admin.DeadLetter, error) {
	var all []admin.DeadLetter
	for _, d := range o.Logs() {
		if !strings.HasSuffix(string(d.ID.Log), deadSuffix) {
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
		some, err := deadLetters(ctx, held, extent.Range(), name)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	if len(all) == 0 { // else it may be a producer's name: see Lapse
		_, err := o.named(name)
		return nil, err
	}
	return all[max(0, len(all)-limit):], nil
}

func deadLetters(ctx context.Context, held logs.Stored, r geo.Range, name string) (found []admin.DeadLetter, err error) {
	for e, err := range logs.Entries(ctx, held, r) {
		if err != nil {
			return nil, err
		}
		value := func(key string) string { return string(entry.Value(e.Header, key)) }
		if value(deadGroup) != name {
			continue
		}
		deliveries, _ := strconv.Atoi(value(deadDeliveries)) // ours, or nobody's
		found = append(found, admin.DeadLetter{
			Log: held.ID().Stream(), Offset: e.Offset, From: value(deadFrom), Subject: value(deadTopic), Time: e.When(),
			Region: geo.Region(value(deadRegion)), Deliveries: deliveries, Reason: value(deadReason), Size: uint64(len(e.Header) + len(e.Body)),
		})
	}
	return found, nil
}

// RepublishDead implements admin.GroupKeeper: dead letters that this region holds as
// their origin are published again under the subject that they had, and deleted.
func (o Orders) RepublishDead(ctx context.Context, order admin.RepublishDeadOrder, report admin.Report) (admin.Outcome, error) {
	if err := o.Lead.Elsewhere(); err != nil {
		return admin.Outcome{}, err
	}
	outcome := admin.Outcome{}
	s := steps.New(report, order.DryRun)
	for _, d := range o.Logs() {
		if !d.IsOwn() || !strings.HasSuffix(string(d.ID.Log), deadSuffix) {
			continue
		}
		if err := o.Writer.Open(d); err != nil {
			return outcome, err
		}
		n, err := o.republishDead(ctx, s, d, order.Name)
		outcome.Entries += n
		if err != nil {
			return outcome, err
		}
	}
	verb := "are"
	if order.DryRun {
		verb = "would be"
	}
	outcome.Text = fmt.Sprintf("%d dead letters of group %s %s published again in %s", outcome.Entries, order.Name, verb, o.Config.Region)
	return outcome, nil
}

func (o Orders) republishDead(ctx context.Context, s steps.Steps, d *logs.Log, name string) (uint64, error) {
	held := d.Stored()
	extent, err := held.Extent(ctx)
	if err != nil {
		return 0, err
	}
	letters, err := deadLetters(ctx, held, extent.Range(), name)
	if err != nil || len(letters) == 0 {
		return 0, err
	}
	var gone geo.Ranges
	err = s.Do(ctx, "publish again what "+d.ID.Stream()+" has", uint64(len(letters)), "", func(ctx context.Context, done func(uint64)) error {
		var refused []error
		for i, l := range letters {
			err := o.revive(ctx, held, l)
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
		deleted := o.Writer.Erase(ctx, s, d, "published again", gone)
		err = errors.Join(err, deleted)
	}
	if s.Dry {
		return uint64(len(letters)), err
	}
	return gone.Len(), err
}

// revive publishes one dead letter again; its place is its key.
func (o Orders) revive(ctx context.Context, held logs.Stored, l admin.DeadLetter) error {
	target := o.logFor(l.Subject)
	if target == nil {
		return fmt.Errorf("%w: no log of %s takes the subject %s any more", admin.ErrRefused, o.Config.Region, l.Subject)
	}
	for e, err := range logs.Entries(ctx, held, geo.Range{First: l.Offset, Last: l.Offset}) {
		if err != nil {
			return err
		}
		key := fmt.Sprintf("%s/%d", l.Log, l.Offset)
		header := headerWith(e.Header, append([][2]string{{entry.MessageID, key}}, producersID(e.Header)...))
		if int64(len(header)+len(e.Body)) > int64(o.Config.Broker.MaxPayload)-broker.Reserve { // without a key it is as large as it was
			header = headerWith(e.Header, nil)
		}
		return o.Writer.Publish(ctx, target, l.Subject, header, e.Body)
	}
	return nil
}

// logFor is this region's own log that takes a subject, nil if there is none.
func (o Orders) logFor(subject string) *logs.Log {
	for _, d := range o.Logs() {
		if d.IsOrigin() && !d.ID.Control() && slices.ContainsFunc(d.Config.Topics, func(t geo.Topic) bool { return t.Matches(subject) }) {
			return d
		}
	}
	return nil
}
