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
	"geomq/broker/consume/demand"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"

	"github.com/nats-io/nats-server/v2/server"
)

// verb names an operation. Brokers exchange the values.
type verb string

// The operations on a part.
const (
	verbStates   verb = "states"
	verbInfos    verb = "infos"
	verbExport   verb = "export"
	verbTakeOver verb = "take-over"
)

// The operations on any consumer.
const (
	verbInfo   verb = "info"
	verbRemove verb = "remove"
	verbPause  verb = "pause"
	verbReturn verb = "return"
	verbUnpin  verb = "unpin"
)

// The operations on a group's consumer.
const (
	verbCreate      verb = "create"
	verbUpdate      verb = "update"
	verbResume      verb = "resume"
	verbMark        verb = "mark"
	verbLimit       verb = "limit"
	verbPosition    verb = "position"
	verbAcknowledge verb = "acknowledge"
	verbState       verb = "state"
	verbSnapshot    verb = "snapshot"
	verbAcked       verb = "acked"
	verbStamp       verb = "stamp"
)

// The operations on a client's consumer.
const (
	verbDefine  verb = "define"
	verbInspect verb = "inspect"
	verbConvert verb = "convert"
)

// check returns an error unless the operation applies to a consumer.
func (v verb) check(c *consumer) error {
	switch v {
	case verbInfo, verbRemove, verbPause, verbReturn, verbUnpin:
	case verbInspect, verbConvert:
		if c.ofGroup() {
			return ErrNoConsumer
		}
	case verbCreate, verbUpdate:
		if !c.ofGroup() {
			return ErrClient
		}
	default:
		if !c.ofGroup() {
			return ErrNoConsumer
		}
	}
	return nil
}

type request struct {
	Verb       verb            `json:"verb"`
	Name       string          `json:"name,omitempty"`
	Config     *ConsumerConfig `json:"config,omitempty"`
	Definition *Definition     `json:"definition,omitempty"`
	Marks      Marks           `json:"marks,omitzero"`
	Through    geo.Offset      `json:"through,omitempty"`
	Target     *Target         `json:"target,omitempty"`
	Acks       []group.Ack     `json:"acks,omitempty"`
	Group      string          `json:"group,omitempty"` // a priority group
	Cursors    []byte          `json:"cursors,omitempty"`

	pipeline *Pipeline // may be nil
	repeated bool      // Definition has changed nothing
}

type response struct {
	State    Consumer                       `json:"state,omitzero"`
	States   []Consumer                     `json:"states,omitempty"`
	Info     *server.ConsumerInfo           `json:"info,omitempty"`
	Infos    []*server.ConsumerInfo         `json:"infos,omitempty"`
	Exported []server.SnapshotConsumerState `json:"exported,omitempty"`
	Snapshot group.Snapshot                 `json:"snapshot,omitzero"`
	Acked    Acked                          `json:"acked,omitzero"`
	Stamp    Stamp                          `json:"stamp,omitzero"`
	Last     geo.Offset                     `json:"last,omitempty"`
	Latest   geo.Offset                     `json:"latest,omitempty"`
	// Error is a key of sentinels, or a description. Refusal replaces it for an error of JetStream's API.
	Error   string           `json:"error,omitempty"`
	Refusal *server.ApiError `json:"refusal,omitempty"`
}

var sentinels = map[string]error{"no-consumer": ErrNoConsumer, "no-leader": ErrNoLeader, "group": ErrGroup, "client": ErrClient}

// answer serves the request of another broker.
func (p *leader) answer(reply string, body []byte) {
	var req request
	var result response
	err := json.Unmarshal(body, &req)
	if !p.elected() {
		err = ErrNoLeader
	}
	if err == nil {
		err = p.do(p.ctx, func() error { return p.execute(&req, &result) })
	}
	if err != nil {
		result = response{Error: err.Error()}
		result.Refusal, _ = errors.AsType[*server.ApiError](err)
	}
	for key, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			result.Error = key
		}
	}
	if sender, err := p.cfg.Host.Sender(); err == nil { // unlike a connection, it is not limited to max_payload
		text, _ := json.Marshal(result) // cannot fail: plain data
		sender.Send(reply, "", "", nil, text)
	}
}

// do runs an operation with the lock. If the operation sets mustCommit, do waits until its changes are stored.
func (p *leader) do(ctx context.Context, operation func() error) error {
	if err := p.acquire(ctx); err != nil {
		return err
	}
	if p.stopped() {
		p.unlock()
		return ErrNoLeader
	}
	p.receive(time.Now()) // a client expects its acknowledgements in the info that it requests next
	p.source.refresh()
	err := operation()
	var committed <-chan struct{}
	if p.mustCommit {
		p.mustCommit = false
		committed = p.out.committed()
	}
	if len(p.runnable) > 0 {
		p.intake.wake.Notify()
	}
	p.out.notify()
	p.unlock()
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
		return fmt.Errorf("store the consumer's state: %w", context.DeadlineExceeded)
	}
}

// acquire takes the lock once the part is loaded.
func (p *leader) acquire(ctx context.Context) error {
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

func (p *leader) execute(req *request, result *response) (err error) {
	now := time.Now()
	c := p.consumers[req.Name]
	if c != nil && c.placeholder {
		c = nil
	}
	switch {
	case req.Verb == verbStates || req.Verb == verbInfos || req.Verb == verbExport:
		p.list(req.Verb, result, now)
		return nil
	case req.Verb == verbTakeOver:
		return p.takeOver(req.Cursors)
	case req.Verb == verbDefine:
		var previous *server.ConsumerConfig
		if c != nil {
			previous = c.client
		}
		c, err = p.define(c, req.Definition, now)
		req.repeated = err == nil && c.client == previous
	case c == nil && req.Verb == verbCreate:
		c, err = p.createGroup(req.Config, now)
	case c == nil:
		err = ErrNoConsumer
	default:
		err = req.Verb.check(c)
	}
	if err != nil {
		return err
	}
	// An operation that was pipelined or has timed out may still be lost with this leader. The group's worker must not act on its effect yet.
	p.mustCommit = c.unsettled() && p.out.replicated && req.Verb != verbStamp && req.Verb != verbAcked
	c.dropRemoved()
	if c.query(req.Verb, result, now) {
		return nil
	}
	err = c.change(req, result, now)
	if req.pipeline != nil && req.Verb != verbAcknowledge { // the caller confirms acknowledgements to members
		req.pipeline.Pin(p)
		p.mustCommit = false
	}
	return err
}

// unsettled reports whether an operation on the cursor has yet to be stored.
func (c *consumer) unsettled() bool { return c.settled != nil && !sys.IsClosed(c.settled) }

func (p *leader) createGroup(cfg *ConsumerConfig, now time.Time) (*consumer, error) {
	settings, err := withConfig(machine.Settings{Created: now.UTC(), Paused: true}, *cfg)
	if err != nil {
		return nil, err
	}
	c := p.install(cfg.Name, machine.New(settings))
	c.stored = true
	c.adviseAction(server.JSAdvisoryConsumerCreatedPre, server.CreateEvent)
	return c, nil
}

func (p *leader) list(v verb, result *response, now time.Time) {
	for _, c := range p.consumers {
		if c.placeholder {
			continue
		}
		c.dropRemoved()
		switch {
		case v == verbInfos:
			result.Infos = append(result.Infos, c.info(now))
		case v == verbStates && c.ofGroup():
			result.States = append(result.States, c.state(now))
		case v == verbExport && c.stored:
			result.Exported = append(result.Exported, c.export())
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
	case verbInspect:
		result.Info = c.info(now)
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
	case verbDefine:
		result.Info = c.info(now)
		result.Latest = settings.Latest
		commit = !req.repeated || c.unsettled() // applications repeat their definitions at every start, also on a full disk
	case verbConvert:
		err = c.convert(*req.Config, req.Marks)
	case verbPause, verbResume:
		settings.Paused = req.Verb == verbPause
		if c.configure(settings) {
			c.advisePause()
		}
		commit = c.part.out.replicated // a single broker pauses its groups at every start, and must resume them on a full disk
	case verbUnpin:
		if err = demand.CheckUnpin(c.config(), req.Group); err == nil {
			c.unpin(req.Group, demand.UnpinRequest)
		}
		commit = false
	case verbMark:
		settings.Life = req.Marks.Life
		settings.Turn = req.Marks.Turn
		c.configure(settings)
	case verbLimit:
		settings.Limit = req.Through
		commit = c.configure(settings)
	case verbPosition:
		c.position(req.Target)
	case verbAcknowledge, verbReturn:
		for _, ack := range req.Acks {
			c.applyForwarded(ack, now)
		}
		commit = c.part.out.replicated
	case verbRemove:
		c.delete()
	default:
		err = fmt.Errorf("unknown request %q", req.Verb)
	}
	if err != nil {
		return err
	}
	result.Last = c.cursor.Last()
	if commit && c.stored {
		c.part.mustCommit = true
		c.settled = c.part.out.committed()
	}
	c.record()
	c.schedule()
	return nil
}

// configure reports whether the settings have changed.
func (c *consumer) configure(settings machine.Settings) bool {
	old := *c.cursor.Settings()
	if reflect.DeepEqual(old, settings) {
		return false
	}
	c.cursor.Configure(settings)
	c.client = clientConfigOf(&settings)
	if !slices.Equal(old.Topics, settings.Topics) || old.Latest != settings.Latest {
		c.resetReader()
	}
	return true
}

// sampledPending is the number of the newest pending messages that position examines for IDs.
const sampledPending = 64

func (c *consumer) position(to *Target) {
	settings := *c.cursor.Settings()
	state, _ := to.Plan(c.reader.undelivered) // undelivered does not fail
	if state.Last < c.cursor.Last() {
		c.resetReader()
	}
	c.replay = replayClock{through: c.part.source.end}
	c.reader.counted = false
	c.removals = 0
	c.configure(settings)
	c.cursor.Restore(state)
	hasID := func(p group.Pending) bool {
		e, _ := c.part.source.load(p.Offset, part.Escaped)
		return e != nil && mayHaveID(e.Header)
	}
	if slices.ContainsFunc(state.Pending[max(len(state.Pending)-sampledPending, 0):], hasID) { // members may acknowledge them without another delivery
		c.cursor.Track()
	}
}
