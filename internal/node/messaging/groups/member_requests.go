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
	"geomq/internal/node/messaging/groups/deadletters"
)

// JetStream's protocol has no way to cancel a delivery or to dead-letter a message, so members send these requests to geomq.

const (
	// maxPendingRequests limits the member requests that wait to be handled.
	maxPendingRequests = 256
	// maxAnnouncements limits the announcements of members between two rounds. After a failover, all groups have one.
	maxAnnouncements = 2048
	// deadLetterTimeout is how long one dead letter may delay the log's other work.
	deadLetterTimeout = 2 * time.Second
)

// subscribe receives the requests of the log's group members until ctx is cancelled. A member that gets no reply leaves
// its message to the consumer.
func (w *logWorker) subscribe(ctx context.Context, capacity int, subjects ...string) <-chan *nats.Msg {
	requests := make(chan *nats.Msg, capacity)
	for _, subject := range subjects {
		w.Task("subscribe to the requests of group members").Retry(ctx, time.Second, func() error {
			sub, err := w.Store.Broker.Conn().ChanSubscribe(subject, requests)
			if err == nil {
				context.AfterFunc(ctx, func() { _ = sub.Unsubscribe() }) // fails only on a closed connection
			}
			return err
		})
	}
	return requests
}

// notePresence applies the queued announcements that a member has joined, or that the last one has left a broker.
func (w *logWorker) notePresence(announcements <-chan *nats.Msg) {
	for range len(announcements) {
		w.noteAnnouncement(<-announcements)
	}
}

func (w *logWorker) noteAnnouncement(m *nats.Msg) {
	state := w.known[groupOf(m)]
	if state == nil {
		return
	}
	state.wake()
	if m.Subject == group.Left(groupOf(m)) {
		state.absence = &absence{left: true}
		state.moved = true
	} else {
		state.members = time.Now()
		state.absence = nil
	}
}

// groupOf returns the group whose member sent m.
func groupOf(m *nats.Msg) string { return m.Subject[strings.LastIndexByte(m.Subject, '.')+1:] }

// handleDeadLetter dead-letters a message at a member's request. The member acknowledges the message after the reply.
// If either side crashes in between, the message is redelivered, and the second dead letter is deduplicated by its key.
func (w *logWorker) handleDeadLetter(ctx context.Context, m *nats.Msg) {
	ctx, cancel := context.WithTimeout(ctx, deadLetterTimeout)
	defer cancel()
	var why []byte
	if err := w.deadLetterRequested(ctx, groupOf(m), m.Data); err != nil {
		why = []byte(err.Error())
	}
	_ = m.Respond(why) // the member may have disconnected
}

func (w *logWorker) deadLetterRequested(ctx context.Context, name string, request []byte) error {
	var req group.DeadLetterRequest
	if err := json.Unmarshal(request, &req); err != nil || req.Offset == 0 {
		return fmt.Errorf(`the request names no message of %s: send {"offset": 17, "reason": "…"}`, w.ID)
	}
	at := slices.IndexFunc(w.on, func(g *group.Definition) bool { return g.Name == name && !g.Deleted })
	if at < 0 {
		return fmt.Errorf("no group %s consumes %s in %s", name, w.ID, w.coord.Config.Region)
	}
	g, dead := w.on[at], w.deadLog(w.on[at])
	if g.MaxDeliver == 0 || dead == nil {
		return fmt.Errorf("group %s has no dead-letter log in %s: add one with geomq group create --max-deliver", name, w.coord.Config.Region)
	}
	if err := w.list(ctx); err != nil {
		return err
	}
	e, err := w.held.Entry(ctx, req.Offset)
	if err != nil {
		return fmt.Errorf("read offset %d of %s: %w", req.Offset, w.ID, err)
	}
	if !g.Filter().Matches(string(e.Subject)) {
		return fmt.Errorf("offset %d of %s does not match group %s", req.Offset, w.ID, name)
	}
	return w.coord.Dead.Add(ctx, dead, name, fmt.Sprintf("%s/%d", w.ID, req.Offset), &e,
		[2]string{deadletters.HeaderDeliveries, strconv.Itoa(req.Deliveries)}, [2]string{deadletters.HeaderReason, req.Why()})
}

// A consumer counts every delivery, including one to a member that was stopped before it finished. Each delivery that a
// member reports as cancelled raises the consumer's limit by one. A new leader of the log does not know these
// exemptions.

// handleCancel grants a message one more delivery.
func (w *logWorker) handleCancel(ctx context.Context, definitions []*group.Definition, m *nats.Msg) {
	name := groupOf(m)
	offset, err := strconv.ParseUint(string(m.Data), 10, 64)
	at := slices.IndexFunc(definitions, func(g *group.Definition) bool { return g.Name == name && !g.Deleted && g.DeliveryLimit() > 0 })
	state := w.known[name]
	if err != nil || at < 0 || state == nil || w.held.CommitLog == nil {
		return
	}
	if share := w.share(definitions[at]); share.Turn.Region != w.Region || share.Carried.Active() { // the message is not pending here
		w.acks.addLocal(name, group.Ack{Kind: group.AckCancel, Offset: geo.Offset(offset)}, nil)
	} else if err := w.exempt(ctx, definitions[at], state, geo.Offset(offset)); err != nil {
		w.Logger.Warn("a cancelled delivery counts towards the delivery limit", "group", name, "offset", offset, "error", err)
		return
	}
	_ = m.Respond(nil) // the member may have disconnected
}

// exempt exempts one delivery of a message from the consumer's limit.
func (w *logWorker) exempt(ctx context.Context, g *group.Definition, state *consumer, offset geo.Offset) error {
	if state.cancelled == nil {
		state.cancelled = map[geo.Offset]int{}
	}
	state.cancelled[offset]++
	state.wake()
	return w.ensureConsumer(ctx, g, state)
}

// extra returns the number of exempt deliveries.
func (c *consumer) extra() int {
	return slices.Max(append(slices.Collect(maps.Values(c.cancelled)), 0))
}

// pruneCancelled restores the consumer's limit once the exempt messages are acknowledged.
func (c *consumer) pruneCancelled() {
	before := c.extra()
	maps.DeleteFunc(c.cancelled, func(o geo.Offset, _ int) bool {
		_, open := slices.BinarySearch(c.acked.Open, o)
		return !open
	})
	if c.extra() != before {
		c.revision = 0
	}
}
