package groups

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo/group"
)

// giveUpPatience is how long the log's other work may wait for one dead letter.
const giveUpPatience = 2 * time.Second

// giveUp makes a dead letter of an entry because a member says so. The entry stays open until the member has the answer and
// acknowledges it: whoever dies in between, it comes again, and its dead letter is known by its key the next time.
func (w *work) giveUp(ctx context.Context, m *nats.Msg) {
	ctx, cancel := context.WithTimeout(ctx, giveUpPatience)
	defer cancel()
	var why []byte
	if err := w.buryTold(ctx, m.Subject[strings.LastIndexByte(m.Subject, '.')+1:], m.Data); err != nil {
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
	g, dead := w.on[at], w.keeper.deadLog(w.ID.Log)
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
	if !g.Topic.Matches(string(e.Subject)) {
		return fmt.Errorf("offset %d of %s is no work of group %s", told.Offset, w.ID, name)
	}
	return bury(ctx, w.keeper, dead, name, fmt.Sprintf("%s/%d", w.ID, told.Offset), &e,
		[2]string{deadDeliveries, strconv.Itoa(told.Deliveries)}, [2]string{deadReason, told.Why()})
}
