package cursors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"geomq/broker/consume/cursors/machine"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"

	"github.com/nats-io/nats-server/v2/server"
)

// verb names an operation. Brokers exchange the values.
type verb string

const (
	verbCreate      verb = "create"
	verbUpdate      verb = "update"
	verbRemove      verb = "remove"
	verbPause       verb = "pause"
	verbMark        verb = "mark"
	verbLimit       verb = "limit"
	verbPosition    verb = "position"
	verbAcknowledge verb = "acknowledge"
	verbState       verb = "state"
	verbStates      verb = "states"
	verbInfo        verb = "info"
	verbInfos       verb = "infos"
	verbSnapshot    verb = "snapshot"
	verbAcked       verb = "acked"
	verbStamp       verb = "stamp"
)

type request struct {
	Verb    verb            `json:"verb"`
	Name    string          `json:"name,omitempty"`
	Config  *ConsumerConfig `json:"config,omitempty"`
	Paused  bool            `json:"paused,omitempty"`
	Marks   Marks           `json:"marks,omitzero"`
	Through geo.Offset      `json:"through,omitempty"`
	Target  *Target         `json:"target,omitempty"`
	Acks    []group.Ack     `json:"acks,omitempty"`

	pipeline *Pipeline // may be nil
}

type response struct {
	State    wireConsumer           `json:"state,omitzero"`
	States   []wireConsumer         `json:"states,omitempty"`
	Info     *server.ConsumerInfo   `json:"info,omitempty"`
	Infos    []*server.ConsumerInfo `json:"infos,omitempty"`
	Snapshot group.Snapshot         `json:"snapshot,omitzero"`
	Acked    Acked                  `json:"acked,omitzero"`
	Stamp    Stamp                  `json:"stamp,omitzero"`
	Last     geo.Offset             `json:"last,omitempty"`
	// Error is a key of sentinels, or a description.
	Error string `json:"error,omitempty"`
}

// wireConsumer is a Consumer as brokers exchange it.
type wireConsumer struct {
	Consumer
	// Cursor is always set. Without it, a broker of 0.5.0 would take the state for that of a JetStream consumer.
	Cursor bool
}

var sentinels = map[string]error{"no-consumer": ErrNoConsumer, "no-leader": ErrNoLeader, "converting": ErrImporting}

// answer serves the request of another broker.
func (p *part) answer(reply string, body []byte) {
	var req request
	var result response
	err := json.Unmarshal(body, &req)
	if !p.leads() {
		err = ErrNoLeader
	}
	if err == nil {
		err = p.do(p.ctx, func(p *part) error { return p.execute(&req, &result) })
	}
	if err != nil {
		result = response{Error: err.Error()}
	}
	for key, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			result.Error = key
		}
	}
	if sender, err := p.sender(); err == nil { // unlike a connection, it is not limited to max_payload
		text, _ := json.Marshal(result) // cannot fail: plain data
		sender.Send(reply, "", "", nil, text)
	}
}

// do runs an operation with the part's lock. If the operation sets mustCommit, do waits until its changes are stored.
func (p *part) do(ctx context.Context, operation func(*part) error) error {
	if err := p.acquire(ctx); err != nil {
		return err
	}
	if p.stopped() {
		<-p.lock
		return ErrNoLeader
	}
	p.receive(time.Now()) // a client expects its acknowledgements in the info that it requests next
	p.source.refresh()
	err := operation(p)
	var committed <-chan struct{}
	if p.mustCommit {
		p.mustCommit = false
		committed = p.out.committed()
	}
	if len(p.runnable) > 0 {
		p.intake.wake.Notify()
	}
	p.out.notify()
	<-p.lock
	if committed == nil || err != nil {
		return err
	}
	select {
	case <-committed:
		return nil
	case <-p.ctx.Done():
		return ErrNoLeader
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(jsapi.Timeout):
		return fmt.Errorf("write to the stream %s: %w", jsapi.CursorsStream, context.DeadlineExceeded)
	}
}

// acquire takes the lock once the part is loaded.
func (p *part) acquire(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	loaded := p.loaded
	if sys.IsClosed(loaded) {
		select {
		case p.lock <- struct{}{}:
			return nil
		default:
		}
	}
	timeout := time.After(requestTimeout)
	for lock := sys.Signal(nil); ; {
		select {
		case <-loaded:
			loaded = nil
			lock = p.lock
		case lock <- struct{}{}:
			return nil
		case <-timeout:
			return ErrNoLeader
		case <-p.ctx.Done():
			return ErrNoLeader
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (p *part) execute(req *request, result *response) error {
	now := time.Now()
	c := p.consumers[req.Name]
	switch {
	case req.Verb == verbStates || req.Verb == verbInfos:
		p.list(req.Verb, result, now)
		return nil
	case c == nil && req.Verb == verbCreate:
		settings, err := withConfig(machine.Settings{Created: now.UTC(), Paused: true}, *req.Config)
		if err != nil {
			return err
		}
		c = p.add(req.Name)
		c.setCursor(machine.New(settings))
		c.adviseAction(server.JSAdvisoryConsumerCreatedPre, server.CreateEvent)
	case c == nil:
		return ErrNoConsumer
	case c.suspended:
		return ErrImporting
	}
	// An operation that was pipelined or has timed out may still be lost with this leader. The group's worker must not act on its effect yet.
	unsettled := c.settled != nil && !sys.IsClosed(c.settled)
	p.mustCommit = unsettled && p.out.replicated && req.Verb != verbStamp && req.Verb != verbAcked
	c.dropRemoved()
	if c.query(req.Verb, result, now) {
		return nil
	}
	err := c.change(req, result, now)
	if req.pipeline != nil && req.Verb != verbAcknowledge { // the caller confirms acknowledgements to members
		req.pipeline.Pin(p)
		p.mustCommit = false
	}
	return err
}

func (p *part) list(v verb, result *response, now time.Time) {
	for _, c := range p.consumers {
		if c.cursor == nil {
			continue
		}
		c.dropRemoved()
		if v == verbStates {
			result.States = append(result.States, c.state(now))
		} else if !c.suspended {
			result.Infos = append(result.Infos, c.info(now))
		}
	}
}

// query returns false if the operation is not a query.
func (c *consumer) query(v verb, result *response, now time.Time) bool {
	switch v {
	case verbState:
		result.State = c.state(now)
	case verbInfo:
		result.Info = c.info(now)
	case verbSnapshot:
		result.Snapshot = c.cursor.Snapshot()
	case verbAcked:
		result.Acked = c.acked(now)
	case verbStamp:
		result.Stamp = c.stamp()
	default:
		return false
	}
	return true
}

func (c *consumer) change(req *request, result *response, now time.Time) (err error) {
	settings := *c.cursor.Settings()
	commit := true
	switch req.Verb {
	case verbCreate, verbUpdate:
		if settings, err = withConfig(settings, *req.Config); err != nil {
			return err
		}
		commit = c.configure(settings) || req.Verb == verbCreate // a new worker repeats the settings of all groups
		result.State = c.state(now)
	case verbPause:
		settings.Paused = req.Paused
		if c.configure(settings) {
			c.advisePause()
		}
		commit = c.part.out.replicated // a single broker pauses its groups at every start, and must resume them on a full disk
	case verbMark:
		settings.Life = req.Marks.Life
		settings.Turn = req.Marks.Turn
		c.configure(settings)
	case verbLimit:
		settings.Limit = req.Through
		commit = c.configure(settings)
	case verbPosition:
		c.position(req.Target)
	case verbAcknowledge:
		for _, ack := range req.Acks {
			c.applyForwarded(ack, now)
		}
		commit = c.part.out.replicated
	case verbRemove:
		for _, in := range c.takeRequests() {
			c.part.out.send(output{inbox: in.reply, header: statusHeader(statusConsumerDeleted)})
		}
		c.adviseAction(server.JSAdvisoryConsumerDeletedPre, server.DeleteEvent)
		c.part.remove(c)
	default:
		return fmt.Errorf("unknown request %q", req.Verb)
	}
	result.Last = c.cursor.Last()
	if commit {
		c.part.mustCommit = true
		c.settled = c.part.out.committed()
	}
	c.record()
	c.schedule()
	return nil
}

// configure reports whether the settings have changed.
func (c *consumer) configure(settings machine.Settings) bool {
	old := c.cursor.Settings()
	if reflect.DeepEqual(old, &settings) {
		return false
	}
	if !slices.Equal(old.Topics, settings.Topics) {
		c.reader.reset(settings.Topics)
	}
	c.cursor.Configure(settings)
	return true
}

// sampledPending is the number of the newest pending messages that position examines for IDs.
const sampledPending = 64

func (c *consumer) position(to *Target) {
	settings := *c.cursor.Settings()
	state, _ := to.Plan(c.reader.undelivered) // undelivered does not fail
	if state.Last < c.cursor.Last() {
		c.reader.reset(settings.Topics)
	}
	c.reader.counted = false
	c.removals = 0
	settings.Inherited = min(settings.Inherited, state.Last)
	c.configure(settings)
	c.cursor.Restore(state)
	hasID := func(p group.Pending) bool {
		m, _ := c.part.source.load(p.Offset)
		return m != nil && mayHaveID(m.Header)
	}
	if slices.ContainsFunc(state.Pending[max(len(state.Pending)-sampledPending, 0):], hasID) { // members may acknowledge them without another delivery
		c.cursor.Track()
	}
}
