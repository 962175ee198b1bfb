package groups

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/group"
)

// JetStream counts each delivery of an entry, also to a member that was told to end before it
// was done. For those it says so of, the group's consumer has as many more deliveries. A new
// leader of the log doesn't know of them, and counts them.

// allow has the group's consumer deliver an entry once more.
func (w *work) allow(ctx context.Context, definitions []*group.Definition, m *nats.Msg) {
	name := m.Subject[strings.LastIndexByte(m.Subject, '.')+1:]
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
