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

	"geomq/broker/consume/consumers/driver"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/group"
)

var (
	// ErrNoLeader means that no broker serves the cursors of a part now. A change may or may not have been applied.
	ErrNoLeader = fmt.Errorf("no broker serves the log's consumer groups: %w", jsapi.ErrNotYet)
	// ErrConverting is returned for a suspended cursor.
	ErrConverting = fmt.Errorf("the consumer is being converted: %w", jsapi.ErrNotYet)
)

// requestTimeout limits the wait for a part's leader, which may have failed.
const requestTimeout = time.Second

// Driver implements driver.Driver for the cursors of one part. It forwards operations to the part's leader.
//
// At the leader, a change that is part of a [Pipeline] returns before it is stored, so that the changes to many cursors
// share one write. On a replicated part, the cursor's deliveries and its next query wait for that write.
type Driver struct {
	service *Service
	stream  string
}

// Driver returns the Driver for a part.
func (s *Service) Driver(id geo.CommitLog) Driver { return Driver{s, id.Stream()} }

func (d Driver) call(ctx context.Context, req request) (result response, err error) {
	p := d.service.lead(d.stream)
	req.pipeline = pipelineOf(ctx)
	if err := req.pipeline.Check(p); err != nil {
		return response{}, err
	}
	if p != nil {
		err = p.do(ctx, func(p *part) error { return p.execute(&req, &result) })
		return result, err
	}
	if !d.service.clustered() {
		return response{}, ErrNoLeader
	}
	return d.forward(ctx, req)
}

func (d Driver) forward(ctx context.Context, req request) (result response, err error) {
	reply, err := rpc.Call[[]byte](ctx, d.service.api.Conn, requestPrefix+d.stream, req, requestTimeout)
	if err != nil {
		return result, fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	if err := json.Unmarshal(reply, &result); err != nil || result.Error == "" {
		return result, err
	}
	return result, cmp.Or(sentinels[result.Error], errors.New(result.Error))
}

// Create implements driver.Driver.
func (d Driver) Create(ctx context.Context, cfg driver.Config) (driver.Consumer, error) {
	result, err := d.call(ctx, request{Verb: verbCreate, Name: cfg.Name, Config: &cfg})
	return result.State, err
}

// Update implements driver.Driver.
func (d Driver) Update(ctx context.Context, cfg driver.Config) (driver.Consumer, error) {
	result, err := d.call(ctx, request{Verb: verbUpdate, Name: cfg.Name, Config: &cfg})
	return result.State, err
}

// Remove implements driver.Driver.
func (d Driver) Remove(ctx context.Context, name string) error {
	_, err := d.call(ctx, request{Verb: verbRemove, Name: name})
	return err
}

// Consumer implements driver.Driver.
func (d Driver) Consumer(ctx context.Context, name string) (driver.Consumer, error) {
	result, err := d.call(ctx, request{Verb: verbState, Name: name})
	return result.State, err
}

// Consumers is like Consumer for all cursors.
func (d Driver) Consumers(ctx context.Context) ([]driver.Consumer, error) {
	result, err := d.call(ctx, request{Verb: verbStates})
	return result.States, err
}

// Info implements driver.Driver.
func (d Driver) Info(ctx context.Context, name string) (*server.ConsumerInfo, error) {
	result, err := d.call(ctx, request{Verb: verbInfo, Name: name})
	return result.Info, err
}

// Infos is like Info for all cursors that are not suspended.
func (d Driver) Infos(ctx context.Context) ([]*server.ConsumerInfo, error) {
	result, err := d.call(ctx, request{Verb: verbInfos})
	return result.Infos, err
}

// Snapshot implements driver.Driver.
func (d Driver) Snapshot(ctx context.Context, name string) (group.Snapshot, error) {
	result, err := d.call(ctx, request{Verb: verbSnapshot, Name: name})
	return result.Snapshot, err
}

// Acked returns a cursor's acknowledgements, including those that are not stored yet.
func (d Driver) Acked(ctx context.Context, name string) (driver.Acked, error) {
	result, err := d.call(ctx, request{Verb: verbAcked, Name: name})
	return result.Acked, err
}

// Stamp returns a value that changes with the cursor, and with its backlog unless it is paused.
func (d Driver) Stamp(ctx context.Context, name string) (driver.Stamp, error) {
	result, err := d.call(ctx, request{Verb: verbStamp, Name: name})
	return result.Stamp, err
}

// SetPaused implements driver.Driver.
func (d Driver) SetPaused(ctx context.Context, name string, paused bool) error {
	_, err := d.call(ctx, request{Verb: verbPause, Name: name, Paused: paused})
	return err
}

// Mark implements driver.Driver.
func (d Driver) Mark(ctx context.Context, name string, marks driver.Marks) error {
	_, err := d.call(ctx, request{Verb: verbMark, Name: name, Marks: marks})
	return err
}

// Limit implements driver.Driver. The limit is exact, and is stored.
func (d Driver) Limit(ctx context.Context, name string, through geo.Offset) error {
	_, err := d.call(ctx, request{Verb: verbLimit, Name: name, Through: through})
	return err
}

// Position implements driver.Driver.
func (d Driver) Position(ctx context.Context, name string, to driver.Target) (geo.Offset, error) {
	result, err := d.call(ctx, request{Verb: verbPosition, Name: name, Target: &to})
	return result.Last, err
}

// Acknowledge implements driver.Driver.
func (d Driver) Acknowledge(ctx context.Context, name string, acks []group.Ack) (geo.Offset, error) {
	result, err := d.call(ctx, request{Verb: verbAcknowledge, Name: name, Acks: acks})
	return result.Last, err
}

// Matching returns the offsets in a range whose subjects match topics. It returns false unless a cursor at this broker has that
// filter, and has them in memory.
func (d Driver) Matching(topics geo.Topics, offsets geo.Range) (found geo.Ranges, known bool) {
	p := d.service.find(d.stream)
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
