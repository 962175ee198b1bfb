package consumers

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/group"
)

// JetStream operates on the JetStream consumers of one part: those of clients, and those of groups that await their import.
// If a consumer does not exist, the error wraps both ErrNoConsumer and JetStream's error.
type JetStream struct {
	id  geo.CommitLog
	api *jsapi.Client
}

// JetStream returns the JetStream consumers of a part.
func (m *Manager) JetStream(id geo.CommitLog) JetStream { return JetStream{id, m.api} }

// Groups returns the groups that have a JetStream consumer, without a request. It returns false if this broker has no copy of the part.
func (j JetStream) Groups() (names []string, isLocal bool) {
	store, err := j.api.LocalStore(j.id.Stream())
	if err != nil {
		return nil, false
	}
	return cursors.JetStreamGroups(store), true
}

// Info returns a consumer's info, which has a Config.
func (j JetStream) Info(ctx context.Context, name string) (*server.ConsumerInfo, error) {
	var response server.JSApiConsumerInfoResponse
	err := j.api.Read(ctx, "CONSUMER.INFO."+j.id.Stream()+"."+name, nil, &response)
	if err == nil && (response.ConsumerInfo == nil || response.Config == nil) {
		err = fmt.Errorf("%s returned no consumer info", j.id)
	}
	return response.ConsumerInfo, translate(err)
}

func translate(err error) error {
	if jsapi.HasCode(err, jsapi.CodeConsumerNotFound) {
		return fmt.Errorf("%w: %w", ErrNoConsumer, err)
	}
	return err
}

// infos returns the infos of all consumers that respond, and the names of the others.
func (j JetStream) infos(ctx context.Context) (infos []*server.ConsumerInfo, missing []string, err error) {
	for offset := 0; ; {
		var page server.JSApiConsumerListResponse
		if err := j.api.Call(ctx, "CONSUMER.LIST."+j.id.Stream(), server.ApiPagedRequest{Offset: offset}, &page); err != nil {
			return nil, nil, err
		}
		infos = append(infos, page.Consumers...)
		missing = append(missing, page.Missing...)
		offset += max(page.Limit, 1)
		if jsapi.IsLast(page.ApiPaged) {
			return infos, missing, nil
		}
	}
}

// acked reads a consumer's state file, which the API does not expose. The result is empty if this broker has no such file.
func (j JetStream) acked(name string) (Acked, error) {
	acked, err := private.ReadAcked(datadir.Stream(j.api.Data, j.id.Stream()), name)
	if err != nil {
		return Acked{}, fmt.Errorf("read the state of consumer %s of %s: %w", name, j.id, err)
	}
	return acked, nil
}

// adopt gives a client's consumer the settings and marks of a group.
func (j JetStream) adopt(ctx context.Context, cfg Config, marks Marks) error {
	info, err := j.Info(ctx, cfg.Name)
	if err != nil {
		return err
	}
	kept := server.ConsumerConfig{MaxWaiting: info.Config.MaxWaiting, PauseUntil: info.Config.PauseUntil}
	adopted := cursors.WithConfig(cursors.WithMarks(kept, marks), cfg)
	request := server.CreateConsumerRequest{Stream: j.id.Stream(), Config: adopted, Action: server.ActionUpdate}
	return j.api.Call(ctx, "CONSUMER.CREATE."+j.id.Stream()+"."+cfg.Name, request, nil)
}

// Pause stops a consumer's deliveries for good. It still accepts acknowledgements.
func (j JetStream) Pause(ctx context.Context, name string) error {
	request := server.JSApiConsumerPauseRequest{PauseUntil: *cursors.IndefinitePause(time.Now())}
	return translate(j.api.Call(ctx, "CONSUMER.PAUSE."+j.id.Stream()+"."+name, request, nil))
}

// Snapshot returns a consumer's position and pending messages.
func (j JetStream) Snapshot(ctx context.Context, name string) (group.Snapshot, error) {
	response, err := j.atLeader(ctx, request{Verb: verbSnapshot, Consumer: name})
	return response.State, err
}

// Remove deletes a consumer.
func (j JetStream) Remove(ctx context.Context, name string) error {
	j.stopPauseTimer(ctx, name)
	return translate(j.api.Call(ctx, "CONSUMER.DELETE."+j.id.Stream()+"."+name, nil, nil))
}

// RemoveReplaced removes a consumer whose subjects a cursor has taken over. Its waiting members are asked to pull again.
func (j JetStream) RemoveReplaced(ctx context.Context, name string) error {
	if _, err := j.atLeader(ctx, request{Verb: verbMaskDeletion, Consumer: name}); err != nil {
		return err
	}
	return j.Remove(ctx, name)
}

// stopTimerTimeout keeps a consumer's unreachable leader from delaying its deletion for long.
const stopTimerTimeout = time.Second

// stopPauseTimer lets the server free a paused consumer after its deletion. See private.GroupConsumer.StopPauseTimer.
func (j JetStream) stopPauseTimer(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, stopTimerTimeout)
	defer cancel()
	_, _ = j.atLeader(ctx, request{Verb: verbStopTimer, Consumer: name}) // a failure costs a few kilobytes until the next restart
}
