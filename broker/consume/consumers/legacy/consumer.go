// Package legacy serves groups with JetStream consumers, as the releases through 0.4.0 do. A cluster needs it while one of its
// brokers runs such a release, and to convert those consumers.
//
// The JetStream API can only reset a consumer to its lowest unacknowledged offset. The broker that leads the consumer, which must
// run ServeLeader, then records the later unacknowledged messages as deliveries. State that the API does not expose is read
// from the server's file.
package legacy

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers/driver"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// Driver implements driver.Driver. Info, SetPaused, Remove and Acked also work on a client's own consumer.
type Driver struct {
	id  geo.CommitLog
	api *jsapi.Client
}

// New returns the Driver for a part.
func New(id geo.CommitLog, api *jsapi.Client) Driver { return Driver{id, api} }

// LocalNames returns the groups that have a JetStream consumer on this broker's copy of the part.
func (d Driver) LocalNames() (names []string) {
	store, err := d.api.LocalStore(d.id.Stream())
	if err != nil {
		return nil
	}
	return driver.JetStreamGroups(store)
}

// Infos returns all JetStream consumers of the part that respond, and the names of the others.
func (d Driver) Infos(ctx context.Context) (infos []*server.ConsumerInfo, missing []string, err error) {
	for offset := 0; ; {
		var page server.JSApiConsumerListResponse
		if err := d.api.Call(ctx, "CONSUMER.LIST."+d.id.Stream(), server.ApiPagedRequest{Offset: offset}, &page); err != nil {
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

// Info implements driver.Driver.
func (d Driver) Info(ctx context.Context, name string) (*server.ConsumerInfo, error) {
	var response server.JSApiConsumerInfoResponse
	err := d.api.Read(ctx, "CONSUMER.INFO."+d.id.Stream()+"."+name, nil, &response)
	if err == nil && (response.ConsumerInfo == nil || response.Config == nil) {
		err = fmt.Errorf("%s returned no consumer info", d.id)
	}
	return response.ConsumerInfo, translate(err)
}

func translate(err error) error {
	if jsapi.HasCode(err, jsapi.CodeConsumerNotFound) {
		return fmt.Errorf("%w: %w", driver.ErrNoConsumer, err)
	}
	return err
}

// Consumer implements driver.Driver.
func (d Driver) Consumer(ctx context.Context, name string) (driver.Consumer, error) {
	info, err := d.Info(ctx, name)
	if err != nil {
		return driver.Consumer{}, err
	}
	if !driver.OfGroup(info.Config) {
		return driver.Consumer{}, fmt.Errorf("%w: it was not created by geomq", driver.ErrNoConsumer)
	}
	return consumerOf(info), nil
}

func consumerOf(info *server.ConsumerInfo) driver.Consumer {
	c := driver.Consumer{
		Name: info.Name, Marks: driver.MarksOf(info.Config), Paused: info.Paused, New: info.Delivered.Consumer == 0,
		Open: info.NumAckPending, Inside: info.NumWaiting, Pending: info.NumPending, Deliveries: info.Delivered.Consumer,
		Delivered: geo.Offset(info.Delivered.Stream),
	}
	for _, last := range []*time.Time{info.Delivered.Last, info.AckFloor.Last} {
		if last != nil && last.After(c.Active) {
			c.Active = *last
		}
	}
	return c
}

// Consumers returns the consumers of groups.
func (d Driver) Consumers(ctx context.Context) (all []driver.Consumer, err error) {
	infos, _, err := d.Infos(ctx)
	for _, info := range infos {
		if info != nil && info.Config != nil && driver.OfGroup(info.Config) {
			all = append(all, consumerOf(info))
		}
	}
	return all, err
}

// Create implements driver.Driver.
func (d Driver) Create(ctx context.Context, cfg driver.Config) (driver.Consumer, error) {
	paused := driver.WithMarks(server.ConsumerConfig{PauseUntil: driver.IndefinitePause(time.Now())}, driver.Marks{})
	return d.put(ctx, driver.WithConfig(paused, cfg), server.ActionCreate)
}

// Update implements driver.Driver. It returns jsapi.ErrConflict for a client's own consumer.
func (d Driver) Update(ctx context.Context, cfg driver.Config) (driver.Consumer, error) {
	info, err := d.Info(ctx, cfg.Name)
	if err != nil {
		return driver.Consumer{}, err
	}
	if !driver.OfGroup(info.Config) {
		return driver.Consumer{}, fmt.Errorf("%w: %s has a consumer %s that a client has created; convert it with: geomq group adopt %[3]s --log %s",
			jsapi.ErrConflict, d.id, cfg.Name, d.id.Log)
	}
	if want := driver.WithConfig(*info.Config, cfg); !reflect.DeepEqual(want, *info.Config) {
		return d.put(ctx, want, server.ActionUpdate)
	}
	return consumerOf(info), nil
}

// Adopt turns a client's consumer into that of a group.
func (d Driver) Adopt(ctx context.Context, cfg driver.Config, marks driver.Marks) error {
	info, err := d.Info(ctx, cfg.Name)
	if err != nil {
		return err
	}
	kept := server.ConsumerConfig{MaxWaiting: info.Config.MaxWaiting, PauseUntil: info.Config.PauseUntil}
	_, err = d.put(ctx, driver.WithConfig(driver.WithMarks(kept, marks), cfg), server.ActionUpdate)
	return err
}

// Mark implements driver.Driver.
func (d Driver) Mark(ctx context.Context, name string, marks driver.Marks) error {
	info, err := d.Info(ctx, name)
	if err != nil {
		return err
	}
	_, err = d.put(ctx, driver.WithMarks(*info.Config, marks), server.ActionUpdate)
	return err
}

func (d Driver) put(ctx context.Context, cfg server.ConsumerConfig, action server.ConsumerAction) (driver.Consumer, error) {
	request := server.CreateConsumerRequest{Stream: d.id.Stream(), Config: cfg, Action: action}
	var response server.JSApiConsumerCreateResponse
	if err := d.api.Call(ctx, "CONSUMER.CREATE."+d.id.Stream()+"."+cfg.Name, request, &response); err != nil {
		return driver.Consumer{}, err
	}
	if response.ConsumerInfo == nil || response.Config == nil {
		return driver.Consumer{}, fmt.Errorf("%s returned no consumer info", d.id)
	}
	return consumerOf(response.ConsumerInfo), nil
}

// SetPaused implements driver.Driver.
func (d Driver) SetPaused(ctx context.Context, name string, paused bool) error {
	var request server.JSApiConsumerPauseRequest
	if paused {
		request.PauseUntil = *driver.IndefinitePause(time.Now())
	}
	return translate(d.api.Call(ctx, "CONSUMER.PAUSE."+d.id.Stream()+"."+name, request, nil))
}

// Remove implements driver.Driver.
func (d Driver) Remove(ctx context.Context, name string) error {
	d.stopPauseTimer(ctx, name)
	return translate(d.api.Call(ctx, "CONSUMER.DELETE."+d.id.Stream()+"."+name, nil, nil))
}

// RemoveReplaced removes a consumer whose subjects a cursor has taken over. Its waiting members are asked to pull again.
func (d Driver) RemoveReplaced(ctx context.Context, name string) error {
	if _, err := atLeader(ctx, d, request{Verb: verbMaskDeletion, Consumer: name}); err != nil {
		return err
	}
	return d.Remove(ctx, name)
}

// stopTimerTimeout keeps a consumer's unreachable leader from delaying its deletion for long.
const stopTimerTimeout = time.Second

// stopPauseTimer lets the server free a paused consumer after its deletion. See private.GroupConsumer.StopPauseTimer.
func (d Driver) stopPauseTimer(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, stopTimerTimeout)
	defer cancel()
	_, _ = atLeader(ctx, d, request{Verb: verbStopTimer, Consumer: name}) // a failure costs a few kilobytes until the next restart
}
