package cursors

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/group"
)

var (
	// ErrNoLeader means that no broker serves the cursors of a part now. A change may or may not have been applied.
	ErrNoLeader = fmt.Errorf("no broker serves the log's consumer groups: %w", jsapi.ErrNotYet)
	// ErrImporting means that a group has a JetStream consumer that has yet to be replaced with a cursor.
	ErrImporting = fmt.Errorf("a group's stored consumer has not been imported yet (if this lasts, geomq status shows why): %w", jsapi.ErrNotYet)
)

// requestTimeout limits the wait for a part's leader, which may have failed.
const requestTimeout = time.Second

// Client operates on the cursors of one part. It forwards operations to the part's leader. An operation on a cursor that does not
// exist returns ErrNoConsumer.
//
// At the leader, a change that is part of a [Pipeline] returns before it is stored, so that the changes to many cursors
// share one write. On a replicated part, the cursor's deliveries and its next query wait for that write.
type Client struct {
	service *Service
	stream  string
}

// Client returns the Client for a part.
func (s *Service) Client(id geo.CommitLog) Client { return Client{s, id.Stream()} }

func (c Client) call(ctx context.Context, req request) (result response, err error) {
	p := c.service.lead(c.stream)
	req.pipeline = pipelineOf(ctx)
	if err := req.pipeline.Check(p); err != nil {
		return response{}, err
	}
	if p != nil {
		err = p.do(ctx, func(p *part) error { return p.execute(&req, &result) })
		return result, err
	}
	if !c.service.clustered() {
		return response{}, ErrNoLeader
	}
	return c.forward(ctx, req)
}

func (c Client) forward(ctx context.Context, req request) (result response, err error) {
	reply, err := rpc.Call[[]byte](ctx, c.service.api.Conn, requestPrefix+c.stream, req, requestTimeout)
	if err != nil {
		return result, fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	if err := json.Unmarshal(reply, &result); err != nil || result.Error == "" {
		return result, err
	}
	return result, cmp.Or(sentinels[result.Error], errors.New(result.Error))
}

// Create creates a paused cursor, or updates the existing one.
func (c Client) Create(ctx context.Context, cfg ConsumerConfig) (Consumer, error) {
	result, err := c.call(ctx, request{Verb: verbCreate, Name: cfg.Name, Config: &cfg})
	return result.State.Consumer, err
}

// Update changes a cursor's settings.
func (c Client) Update(ctx context.Context, cfg ConsumerConfig) (Consumer, error) {
	result, err := c.call(ctx, request{Verb: verbUpdate, Name: cfg.Name, Config: &cfg})
	return result.State.Consumer, err
}

// Remove removes a cursor, and notifies its waiting members.
func (c Client) Remove(ctx context.Context, name string) error {
	_, err := c.call(ctx, request{Verb: verbRemove, Name: name})
	return err
}

// Consumer returns a cursor's state.
func (c Client) Consumer(ctx context.Context, name string) (Consumer, error) {
	result, err := c.call(ctx, request{Verb: verbState, Name: name})
	return result.State.Consumer, err
}

// Consumers is like Consumer for all cursors.
func (c Client) Consumers(ctx context.Context) ([]Consumer, error) {
	result, err := c.call(ctx, request{Verb: verbStates})
	all := make([]Consumer, len(result.States))
	for i, state := range result.States {
		all[i] = state.Consumer
	}
	return all, err
}

// Info describes a cursor in JetStream's format.
func (c Client) Info(ctx context.Context, name string) (*server.ConsumerInfo, error) {
	result, err := c.call(ctx, request{Verb: verbInfo, Name: name})
	return result.Info, err
}

// Infos is like Info for all cursors that are not suspended.
func (c Client) Infos(ctx context.Context) ([]*server.ConsumerInfo, error) {
	result, err := c.call(ctx, request{Verb: verbInfos})
	return result.Infos, err
}

// Snapshot returns a cursor's position and pending messages.
func (c Client) Snapshot(ctx context.Context, name string) (group.Snapshot, error) {
	result, err := c.call(ctx, request{Verb: verbSnapshot, Name: name})
	return result.Snapshot, err
}

// Acked returns a cursor's acknowledgements, including those that are not stored yet.
func (c Client) Acked(ctx context.Context, name string) (Acked, error) {
	result, err := c.call(ctx, request{Verb: verbAcked, Name: name})
	return result.Acked, err
}

// Stamp returns a value that changes with the cursor, and with its backlog unless it is paused.
func (c Client) Stamp(ctx context.Context, name string) (Stamp, error) {
	result, err := c.call(ctx, request{Verb: verbStamp, Name: name})
	return result.Stamp, err
}

// SetPaused pauses or resumes a cursor.
func (c Client) SetPaused(ctx context.Context, name string, paused bool) error {
	_, err := c.call(ctx, request{Verb: verbPause, Name: name, Paused: paused})
	return err
}

// Mark replaces a cursor's marks.
func (c Client) Mark(ctx context.Context, name string, marks Marks) error {
	_, err := c.call(ctx, request{Verb: verbMark, Name: name, Marks: marks})
	return err
}

// Limit sets the last offset that a cursor may deliver, or removes that limit if through is 0.
func (c Client) Limit(ctx context.Context, name string, through geo.Offset) error {
	_, err := c.call(ctx, request{Verb: verbLimit, Name: name, Through: through})
	return err
}

// Position moves a paused cursor, and returns the offset through which it has applied the target.
func (c Client) Position(ctx context.Context, name string, to Target) (geo.Offset, error) {
	result, err := c.call(ctx, request{Verb: verbPosition, Name: name, Target: &to})
	return result.Last, err
}

// Acknowledge applies replies that another consumer of the group has received, and returns the last offset that the cursor has passed.
func (c Client) Acknowledge(ctx context.Context, name string, acks []group.Ack) (geo.Offset, error) {
	result, err := c.call(ctx, request{Verb: verbAcknowledge, Name: name, Acks: acks})
	return result.Last, err
}

// Matching returns the offsets in a range whose subjects match topics. It returns false unless a cursor at this broker has that
// filter, and has them in memory.
func (c Client) Matching(topics geo.Topics, offsets geo.Range) (found geo.Ranges, known bool) {
	p := c.service.find(c.stream)
	if p == nil || !p.serving() {
		return nil, false
	}
	err := p.do(p.ctx, func(p *part) error {
		if r := p.source.byFilter[topics.String()]; r != nil && slices.Equal(r.topics, topics) {
			found, known = r.matchesIn(offsets)
		}
		return nil
	})
	return found, known && err == nil
}
