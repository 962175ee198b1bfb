package groups

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/node/groups/deadletters"
)

// What members tell geomq of an entry, since JetStream has no word for it: that they break off, or give it up.

const (
	// mostTold is how many words of members may wait until they are looked at.
	mostTold = 256
	// giveUpPatience is how long the log's other work may wait for one dead letter.
	giveUpPatience = 2 * time.Second
)

// hear hears what members of the log's groups say at a subject, until ctx ends. Who isn't answered leaves its entry to
// JetStream.
func (w *work) hear(ctx context.Context, subject func(stream, group string) string) <-chan *nats.Msg {
	told := make(chan *nats.Msg, mostTold)
	sub, err := w.Store.Broker.Conn().ChanSubscribe(subject(w.ID.Stream(), "*"), told)
	if err != nil {
		w.Logger.Debug("members of groups are not heard", "error", err)
		return nil
	}
	context.AfterFunc(ctx, func() { _ = sub.Unsubscribe() }) // fails only on a connection that is gone
	return told
}

// teller is the group whose member has sent m.
func teller(m *nats.Msg) string { return m.Subject[strings.LastIndexByte(m.Subject, '.')+1:] }

// giveUp makes a dead letter of an entry because a member says so. The entry stays open until the member has the answer and
// acknowledges it: whoever dies in between, it comes again, and its dead letter is known by its key the next time.
func (w *work) giveUp(ctx context.Context, m *nats.Msg) {
	ctx, cancel := context.WithTimeout(ctx, giveUpPatience)
	defer cancel()
	var why []byte
	if err := w.buryTold(ctx, teller(m), m.Data); err != nil {
		why = []byte(err.Error())
	}
	_ = m.Respond(why) // the member may be gone
}

func (w *work) buryTold(ctx context.Context, name string, request []byte) error {
	var told group.GivenUp
	if err := json.Unmarshal(request, &told); err != nil || told.Offset == 0 {
		return fmt.Errorf(`that names no entry of %s: write {"offset": 17, "reason": "…"}`, w.ID)
	}
	at := slices.IndexFunc(w.on, func(g *group.Definition) bool { return g.Name == name && !g.Deleted })
	if at < 0 {
		return fmt.Errorf("no group %s works on %s in %s", name, w.ID, w.keeper.Config.Region)
	}
	g, dead := w.on[at], w.deadLog(w.on[at])
	if g.MaxDeliver == 0 || dead == nil {
		return fmt.Errorf("group %s has no log for dead letters in %s: give it one with geomq group create --max-deliver", name, w.keeper.Config.Region)
	}
	if err := w.list(ctx); err != nil {
		return err
	}
	e, err := w.held.Entry(ctx, told.Offset)
	if err != nil {
		return fmt.Errorf("read offset %d of %s: %w", told.Offset, w.ID, err)
	}
	if !g.Filter().Matches(string(e.Subject)) {
		return fmt.Errorf("offset %d of %s is no work of group %s", told.Offset, w.ID, name)
	}
	return w.keeper.Dead.Bury(ctx, dead, name, fmt.Sprintf("%s/%d", w.ID, told.Offset), &e,
		[2]string{deadletters.HeaderDeliveries, strconv.Itoa(told.Deliveries)}, [2]string{deadletters.HeaderReason, told.Why()})
}

// JetStream counts each delivery of an entry, also to a member that was told to end before it
// was done. For those it says so of, the group's consumer has as many more deliveries. A new
// leader of the log doesn't know of them, and counts them.

// allow has the group's consumer deliver an entry once more.
func (w *work) allow(ctx context.Context, definitions []*group.Definition, m *nats.Msg) {
	name := teller(m)
	offset, err := strconv.ParseUint(string(m.Data), 10, 64)
	at := slices.IndexFunc(definitions, func(g *group.Definition) bool { return g.Name == name && !g.Deleted && g.MaxDeliver > 0 })
	state := w.known[name]
	if err != nil || at < 0 || state == nil || w.held.CommitLog == nil {
		return
	}
	if state.brokenOff == nil {
		state.brokenOff = map[geo.Offset]int{}
	}
	state.brokenOff[geo.Offset(offset)]++
	if err := w.make(ctx, definitions[at], state); err != nil {
		w.Logger.Warn("an entry that was broken off counts as delivered", "group", name, "offset", offset, "error", err)
		return
	}
	_ = m.Respond(nil) // the member may be gone
}

// extra is how many deliveries don't count.
func (s *consumer) extra() int {
	return slices.Max(append(slices.Collect(maps.Values(s.brokenOff)), 0))
}

// forgetBrokenOff has the consumer get its own limit again once the entries are done.
func (s *consumer) forgetBrokenOff() {
	before := s.extra()
	maps.DeleteFunc(s.brokenOff, func(o geo.Offset, _ int) bool { return !slices.Contains(s.acked.Open, o) })
	if s.extra() != before {
		s.revision = 0
	}
}
