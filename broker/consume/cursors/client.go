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

	"geomq/geo"
	"geomq/geo/group"
)

// requestTimeout limits the wait for a part's leader, which may have failed.
const requestTimeout = time.Second

// Client operates on the cursors of one part. It forwards operations to the part's leader. An operation on a cursor that does not
// exist returns ErrNoConsumer. So does one for groups on a client's consumer.
//
// At the leader, a change that is part of a [Pipeline] returns before it is stored, so that the changes to many cursors
// share one write. On a replicated part, the cursor's deliveries and its next query wait for that write.
type Client struct {
	service *Service
	id      geo.CommitLog
}

// Client returns the Client for a part.
func (s *Service) Client(id geo.CommitLog) Client { return Client{s, id} }

func (c Client) call(ctx context.Context, req request) (result response, err error) {
	p := c.service.lead(c.id)
	req.pipeline = pipelineOf(ctx)
	if err := req.pipeline.Check(p); err != nil {
		return response{}, err
	}
	if p != nil {
		err = p.do(ctx, func() error { return p.execute(&req, &result) })
		return result, err
	}
	if !c.service.clustered() {
		return response{}, ErrNoLeader
	}
	return c.forward(ctx, req)
}

func (c Client) forward(ctx context.Context, req request) (result response, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	reply, err := c.service.cfg.Host.Call(ctx, requestPrefix+c.id.Stream(), req)
	if err != nil {
		return result, fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	if err := json.Unmarshal(reply, &result); err != nil || result.Error == "" {
		return result, err
	}
	if result.Refusal != nil {
		return result, result.Refusal
	}
	return result, cmp.Or(sentinels[result.Error], errors.New(result.Error))
}

// Create creates a paused cursor for a group, or updates the existing one.
func (c Client) Create(ctx context.Context, cfg ConsumerConfig) (Consumer, error) {
	result, err := c.call(ctx, request{Verb: verbCreate, Name: cfg.Name, Config: &cfg})
	return result.State, err
}

// Update changes a cursor's settings.
func (c Client) Update(ctx context.Context, cfg ConsumerConfig) (Consumer, error) {
	result, err := c.call(ctx, request{Verb: verbUpdate, Name: cfg.Name, Config: &cfg})
	return result.State, err
}

// Remove removes a cursor, and notifies its waiting members.
func (c Client) Remove(ctx context.Context, name string) error {
	_, err := c.call(ctx, request{Verb: verbRemove, Name: name})
	return err
}

// Consumer returns a cursor's state.
func (c Client) Consumer(ctx context.Context, name string) (Consumer, error) {
	result, err := c.call(ctx, request{Verb: verbState, Name: name})
	return result.State, err
}

// Consumers is like Consumer for all groups.
func (c Client) Consumers(ctx context.Context) ([]Consumer, error) {
	result, err := c.call(ctx, request{Verb: verbStates})
	return result.States, err
}

// Info describes a cursor in JetStream's format.
func (c Client) Info(ctx context.Context, name string) (*server.ConsumerInfo, error) {
	result, err := c.call(ctx, request{Verb: verbInfo, Name: name})
	return result.Info, err
}

// Infos is like Info for all cursors.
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

// Pause stops the deliveries of a cursor, which may be a client's.
func (c Client) Pause(ctx context.Context, name string) error {
	_, err := c.call(ctx, request{Verb: verbPause, Name: name})
	return err
}

// Resume undoes Pause for a group.
func (c Client) Resume(ctx context.Context, name string) error {
	_, err := c.call(ctx, request{Verb: verbResume, Name: name})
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

// Return takes back deliveries that no application has received. The kind of each ack must be group.AckReturn.
func (c Client) Return(ctx context.Context, name string, acks []group.Ack) error {
	_, err := c.call(ctx, request{Verb: verbReturn, Name: name, Acks: acks})
	return err
}

// Define creates or updates a client's consumer. It also returns the Latest of its Resume. The error is ErrGroup if a group has the name.
func (c Client) Define(ctx context.Context, d Definition) (info *server.ConsumerInfo, latest geo.Offset, err error) {
	result, err := c.call(ctx, request{Verb: verbDefine, Name: d.Config.Name, Definition: &d})
	return result.Info, result.Latest, err
}

// Inspect returns the info and the acknowledgements of a client's consumer.
func (c Client) Inspect(ctx context.Context, name string) (*server.ConsumerInfo, Acked, error) {
	result, err := c.call(ctx, request{Verb: verbInspect, Name: name})
	return result.Info, result.Acked, err
}

// Convert turns a client's pull consumer into a paused cursor of a group. Its clients stay bound to it.
func (c Client) Convert(ctx context.Context, cfg ConsumerConfig, marks Marks) error {
	_, err := c.call(ctx, request{Verb: verbConvert, Name: cfg.Name, Config: &cfg, Marks: marks})
	return err
}

// Unpin lets another client of a priority group receive messages.
func (c Client) Unpin(ctx context.Context, name, group string) error {
	_, err := c.call(ctx, request{Verb: verbUnpin, Name: name, Group: group})
	return err
}

// Export returns the stored cursors in the form in which a backup has JetStream consumers, sorted by name.
func (c Client) Export(ctx context.Context) ([]server.SnapshotConsumerState, error) {
	result, err := c.call(ctx, request{Verb: verbExport})
	slices.SortFunc(result.Exported, func(a, b server.SnapshotConsumerState) int { return cmp.Compare(a.Name, b.Name) })
	return result.Exported, err
}
