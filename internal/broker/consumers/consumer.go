package consumers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/internal/broker/gate"
	"geomq/internal/broker/jsapi"
	"geomq/internal/broker/storage"
)

// ErrNoConsumer is returned if a consumer does not exist or does not belong to a group. Create it, or list Consumers
// again.
var ErrNoConsumer = errors.New("no such group consumer")

// Keys in a consumer's metadata.
const (
	metaLife = "geomq.life"
	metaTurn = "geomq.turn"
)

// pauseYears is the duration of an indefinite pause.
const pauseYears = 100

// Log manages the group consumers of a CommitLog.
type Log struct {
	id      geo.CommitLog
	api     *jsapi.Client
	members *gate.HeldPulls
	end     func(context.Context) (geo.Offset, error)
}

// Of returns the Log for id. waiting holds back group members, and end returns the log's newest offset.
func Of(id geo.CommitLog, api *jsapi.Client, waiting *gate.HeldPulls, end func(context.Context) (geo.Offset, error)) Log {
	return Log{id, api, waiting, end}
}

// Config describes a group's consumer on a CommitLog. Clients pull from it by
// its name and acknowledge each entry.
type Config struct {
	Name string
	// Topic filters the log. It must be within the log's topics, so that clients do not receive geomq's internal
	// entries.
	Topic geo.Topic
	// Topics replaces Topic if it is not empty.
	Topics geo.Topics
	// AckWait, Backoff and MaxDeliver control when and how often an unacknowledged entry is redelivered. A MaxDeliver
	// of 0 is unlimited.
	AckWait    time.Duration
	Backoff    []time.Duration
	MaxDeliver int
	// MaxAckPending is how many entries may be delivered and not acknowledged.
	MaxAckPending int
}

// Marks are opaque values that the caller stores in a consumer's metadata.
type Marks struct{ Life, Turn uint64 }

// Consumer is the state of a group's consumer as JetStream reports it.
type Consumer struct {
	Name   string
	Marks  Marks
	Paused bool
	// Shut is set while the members' requests are held back. If it differs from Paused, a pause or resume was
	// interrupted.
	Shut bool
	// New is set if nothing has been delivered since the consumer was created or reset.
	New bool
	// Deliveries counts the deliveries since then, including repeated ones.
	Deliveries uint64
	// Delivered is the highest offset that has been delivered.
	Delivered geo.Offset
	// Open counts unacknowledged entries, Waiting the members' pending requests, and Pending the undelivered entries.
	Open, Waiting int
	Pending       uint64
	// Inside counts the requests that wait at the consumer itself.
	Inside int
	// Active is the time of the last delivery or acknowledgement, if any.
	Active time.Time
}

// Consumers returns the log's group consumers by name.
func (l *Log) Consumers(ctx context.Context) (map[string]Consumer, error) {
	found := map[string]Consumer{}
	for offset := 0; ; {
		var page server.JSApiConsumerListResponse
		if err := l.api.Read(ctx, "CONSUMER.LIST."+l.id.Stream(), map[string]int{"offset": offset}, &page); err != nil {
			return nil, fmt.Errorf("list the consumers of %s: %w", l.id, err)
		}
		for _, info := range page.Consumers {
			if c, ok := l.groupConsumer(info); ok {
				found[c.Name] = c
			}
		}
		offset += len(page.Consumers)
		if len(page.Consumers) == 0 || jsapi.IsLast(page.ApiPaged) {
			return found, nil
		}
	}
}

// Consumer returns the named group consumer, or ErrNoConsumer.
func (l *Log) Consumer(ctx context.Context, name string) (Consumer, error) {
	info, err := l.consumerInfo(ctx, name)
	if err != nil {
		return Consumer{}, err
	}
	c, ok := l.groupConsumer(info)
	if !ok {
		err = fmt.Errorf("%w: %s on %s was not created by geomq", ErrNoConsumer, name, l.id)
	}
	return c, err
}

// OfGroup reports whether a consumer belongs to a consumer group.
func OfGroup(cfg *server.ConsumerConfig) bool { return cfg.Metadata[metaLife] != "" }

// LifeOf returns the Life in the marks of a group's consumer. An unparsable mark reads as zero, and will be set again.
func LifeOf(cfg *server.ConsumerConfig) uint64 {
	life, _ := strconv.ParseUint(cfg.Metadata[metaLife], 10, 64)
	return life
}

func (l *Log) groupConsumer(info *server.ConsumerInfo) (c Consumer, ok bool) {
	if info == nil || info.Config == nil || !OfGroup(info.Config) {
		return c, false
	}
	c = Consumer{
		Name: info.Name, Paused: info.Paused, Shut: l.members.Holds(l.consumer(info.Name)), New: info.Delivered.Consumer == 0,
		Open: info.NumAckPending, Inside: info.NumWaiting, Pending: info.NumPending, Deliveries: info.Delivered.Consumer,
		Delivered: geo.Offset(info.Delivered.Stream),
		Waiting:   info.NumWaiting + l.members.Present(gate.Consumer{Stream: l.id.Stream(), Name: info.Name}),
	}
	c.Marks.Life = LifeOf(info.Config)
	c.Marks.Turn, _ = strconv.ParseUint(info.Config.Metadata[metaTurn], 10, 64) // as in LifeOf
	for _, last := range []*time.Time{info.Delivered.Last, info.AckFloor.Last} {
		if last != nil && last.After(c.Active) {
			c.Active = *last
		}
	}
	return c, true
}

// MakeConsumer creates a paused consumer without marks, or updates the existing one to cfg. It returns ErrConflict if a
// consumer of that name does not belong to a group.
func (l *Log) MakeConsumer(ctx context.Context, cfg Config) (Consumer, error) {
	info, err := l.consumerInfo(ctx, cfg.Name)
	switch {
	case errors.Is(err, ErrNoConsumer):
		l.members.Shut(l.consumer(cfg.Name))
		paused := time.Now().AddDate(pauseYears, 0, 0)
		fresh := server.ConsumerConfig{PauseUntil: &paused, Metadata: map[string]string{metaLife: "0", metaTurn: "0"}}
		info, err = l.putConsumer(ctx, cfg.applyTo(fresh), server.ActionCreate)
	case err != nil:
	case info.Config.Metadata[metaLife] == "":
		l.members.Admit(l.consumer(cfg.Name)) // its clients must not wait for the group's assignment
		err = fmt.Errorf("%w: %s has a consumer %s that a client has created; convert it with: geomq group adopt %[3]s --log %s", jsapi.ErrConflict, l.id, cfg.Name, l.id.Log)
	default:
		if want := cfg.applyTo(*info.Config); !reflect.DeepEqual(want, *info.Config) {
			info, err = l.putConsumer(ctx, want, server.ActionUpdate)
		}
	}
	if err != nil {
		return Consumer{}, fmt.Errorf("create the consumer %s of %s: %w", cfg.Name, l.id, err)
	}
	c, _ := l.groupConsumer(info)
	return c, nil
}

// applyTo returns c with the settings of cfg.
func (cfg *Config) applyTo(c server.ConsumerConfig) server.ConsumerConfig {
	c.Name = cfg.Name
	c.Durable = cfg.Name
	c.Description = "geomq group " + cfg.Name
	// Deliver from the first offset, so that the consumer can be reset to any.
	c.DeliverPolicy, c.ReplayPolicy = server.DeliverAll, server.ReplayInstant
	c.AckPolicy = server.AckExplicit
	c.AckWait = cfg.AckWait
	c.BackOff = cfg.Backoff
	c.MaxDeliver = cmp.Or(max(cfg.MaxDeliver, 0), jsapi.Unlimited)
	c.MaxAckPending = cfg.MaxAckPending
	c.FilterSubject, c.FilterSubjects = string(cfg.Topic), nil
	if len(cfg.Topics) == 1 {
		c.FilterSubject = string(cfg.Topics[0])
	} else if len(cfg.Topics) > 1 {
		c.FilterSubject, c.FilterSubjects = "", cfg.Topics.Strings()
	}
	if len(c.BackOff) > 0 {
		c.AckWait = c.BackOff[0] // as JetStream does
	}
	return c
}

func (l *Log) putConsumer(ctx context.Context, cfg server.ConsumerConfig, action server.ConsumerAction) (*server.ConsumerInfo, error) {
	request := server.CreateConsumerRequest{Stream: l.id.Stream(), Config: cfg, Action: action}
	var response server.JSApiConsumerCreateResponse
	err := l.api.Call(ctx, "CONSUMER.CREATE."+l.id.Stream()+"."+cfg.Name, request, &response)
	return response.ConsumerInfo, err
}

func (l *Log) consumerInfo(ctx context.Context, name string) (*server.ConsumerInfo, error) {
	var response server.JSApiConsumerInfoResponse
	err := l.api.Read(ctx, "CONSUMER.INFO."+l.id.Stream()+"."+name, nil, &response)
	if jsapi.HasCode(err, jsapi.CodeConsumerNotFound) {
		err = fmt.Errorf("%w: %s on %s", ErrNoConsumer, name, l.id)
	}
	return response.ConsumerInfo, err
}

// PauseConsumer stops deliveries and holds back the members until ResumeConsumer. Acknowledgements are still accepted.
func (l *Log) PauseConsumer(ctx context.Context, name string) error {
	l.members.Shut(l.consumer(name))
	return l.pauseConsumer(ctx, name, time.Now().AddDate(pauseYears, 0, 0))
}

// ResumeConsumer resumes deliveries and admits the members.
func (l *Log) ResumeConsumer(ctx context.Context, name string) error {
	err := l.pauseConsumer(ctx, name, time.Time{})
	if err == nil {
		l.members.Admit(l.consumer(name))
	}
	return err
}

func (l *Log) consumer(name string) gate.Consumer {
	return gate.Consumer{Stream: l.id.Stream(), Name: name}
}

func (l *Log) pauseConsumer(ctx context.Context, name string, until time.Time) error {
	request := server.JSApiConsumerPauseRequest{PauseUntil: until}
	if err := l.api.Call(ctx, "CONSUMER.PAUSE."+l.id.Stream()+"."+name, request, nil); err != nil {
		if jsapi.HasCode(err, jsapi.CodeConsumerNotFound) || jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
			err = fmt.Errorf("%w: %w", ErrNoConsumer, err)
		}
		return fmt.Errorf("pause or resume the consumer %s of %s: %w", name, l.id, err)
	}
	return nil
}

// MarkConsumer stores marks in a consumer's metadata.
func (l *Log) MarkConsumer(ctx context.Context, name string, marks Marks) error {
	info, err := l.consumerInfo(ctx, name)
	if err == nil {
		cfg := *info.Config
		cfg.Metadata = maps.Clone(cfg.Metadata)
		cfg.Metadata[metaLife], cfg.Metadata[metaTurn] = fmt.Sprint(marks.Life), fmt.Sprint(marks.Turn)
		_, err = l.putConsumer(ctx, cfg, server.ActionUpdate)
	}
	if err != nil {
		return fmt.Errorf("mark the consumer %s of %s: %w", name, l.id, err)
	}
	return nil
}

// RemoveConsumer deletes a consumer, if it exists, and notifies waiting members.
func (l *Log) RemoveConsumer(ctx context.Context, name string) error {
	l.stopPauseTimer(ctx, name)
	err := l.api.Call(ctx, "CONSUMER.DELETE."+l.id.Stream()+"."+name, nil, nil)
	if err != nil && !jsapi.HasCode(err, jsapi.CodeConsumerNotFound) {
		return fmt.Errorf("remove the consumer %s of %s: %w", name, l.id, err)
	}
	l.members.Admit(l.consumer(name)) // their requests now find no responders
	return nil
}

// stopTimerTimeout keeps a consumer's unreachable leader from delaying its deletion for long.
const stopTimerTimeout = time.Second

// stopPauseTimer lets the server free a paused consumer after its deletion. See private.GroupConsumer.StopPauseTimer.
func (l *Log) stopPauseTimer(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, stopTimerTimeout)
	defer cancel()
	_, _ = atLeader(ctx, l, request{Verb: verbStopTimer, Consumer: name}) // a failure costs a few kilobytes until the next restart
}

// ResetConsumer sets a paused consumer's state so that exactly the offsets up to floor are acknowledged, and waits
// until Acked reflects that. A floor beyond the log's end is rejected with ErrBeyondEnd, because the consumer would
// skip future entries.
func (l *Log) ResetConsumer(ctx context.Context, name string, floor geo.Offset) error {
	end, err := l.end(ctx)
	if err == nil && floor > end {
		err = fmt.Errorf("%w: it ends at %d", storage.ErrBeyondEnd, end)
	}
	if err == nil {
		err = l.resetConsumer(ctx, name, floor)
	}
	if err != nil {
		return fmt.Errorf("reset the consumer %s of %s to %d: %w", name, l.id, floor, err)
	}
	return nil
}

// resetConsumer repeats the reset until the state file reflects it. The server drops the write of a new state while it
// is writing an older one.
func (l *Log) resetConsumer(ctx context.Context, name string, floor geo.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	return jsapi.Retry(ctx, func() error {
		if err := l.api.Call(ctx, "CONSUMER.RESET."+l.id.Stream()+"."+name, server.JSApiConsumerResetRequest{Seq: uint64(floor) + 1}, nil); err != nil {
			return err
		}
		acked, err := l.Acked(name)
		if err == nil && (acked.Last != floor || len(acked.Open) > 0) {
			err = fmt.Errorf("%w: consumer %s is at offset %d", jsapi.ErrNotYet, name, acked.Last)
		}
		return err
	})
}
