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

	"geomq/broker/jsapi"
	"geomq/broker/members"
	"geomq/broker/reading"
	"geomq/geo"
)

// ErrNoConsumer goes to callers that name a group's consumer which is not there, or
// is somebody else's. Create it, or look at Consumers again.
var ErrNoConsumer = errors.New("no such consumer of a group")

// Keys in a consumer's metadata.
const (
	metaLife = "geomq.life"
	metaTurn = "geomq.turn"
)

// pauseYears is for how long a consumer is paused that is to rest until further
// notice.
const pauseYears = 100

// Log is a CommitLog whose consumers are looked after.
type Log struct {
	id      geo.CommitLog
	api     *jsapi.Client
	members *members.Waiting
	end     func(context.Context) (geo.Offset, error)
}

// Of is a log in a broker where members of groups wait; end tells its newest offset.
func Of(id geo.CommitLog, api *jsapi.Client, waiting *members.Waiting, end func(context.Context) (geo.Offset, error)) Log {
	return Log{id, api, waiting, end}
}

// Config describes a group's consumer on a CommitLog. Clients pull from it by
// its name and acknowledge each entry.
type Config struct {
	Name string
	// Topic is what it delivers of the log. It must be part of the log's topics: what
	// geomq itself puts into a stream is nothing for clients.
	Topic geo.Topic
	// Topics replaces Topic if it is not empty.
	Topics geo.Topics
	// AckWait, Backoff and MaxDeliver say when an entry that is not acknowledged is
	// delivered again, and how often at most; 0 is without limit.
	AckWait    time.Duration
	Backoff    []time.Duration
	MaxDeliver int
	// MaxAckPending is how many entries may be delivered and not acknowledged.
	MaxAckPending int
}

// Marks are kept with a consumer; they mean something to who sets them.
type Marks struct{ Life, Turn uint64 }

// Consumer is what JetStream says of a group's consumer.
type Consumer struct {
	Name   string
	Marks  Marks
	Paused bool
	// Shut says that its members are kept waiting, as at a paused one. Where it isn't, pausing it or
	// letting it go on was broken off half way.
	Shut bool
	// New ones have delivered nothing since they were made or given a position.
	New bool
	// Deliveries counts the deliveries since then, including repeated ones.
	Deliveries uint64
	// Open is how many entries are delivered and not acknowledged, Waiting how many
	// requests of members wait for some, Pending how many entries are still to come.
	Open, Waiting int
	Pending       uint64
	// Inside is how many of those requests are with the consumer itself: they get its next
	// entries, whoever asks for some.
	Inside int
	// Active is when an entry was delivered or acknowledged last, if ever.
	Active time.Time
}

// Consumers lists the consumers of groups on the log, by their names.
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

// Consumer is one of them, with ErrNoConsumer where there is none of a group.
func (l *Log) Consumer(ctx context.Context, name string) (Consumer, error) {
	info, err := l.consumerInfo(ctx, name)
	if err != nil {
		return Consumer{}, err
	}
	c, ok := l.groupConsumer(info)
	if !ok {
		err = fmt.Errorf("%w: somebody else has made %s on %s", ErrNoConsumer, name, l.id)
	}
	return c, err
}

// OfGroup reports whether a consumer belongs to a consumer group.
func OfGroup(cfg *server.ConsumerConfig) bool { return cfg.Metadata[metaLife] != "" }

func (l *Log) groupConsumer(info *server.ConsumerInfo) (c Consumer, ok bool) {
	if info == nil || info.Config == nil || !OfGroup(info.Config) {
		return c, false
	}
	c = Consumer{
		Name: info.Name, Paused: info.Paused, Shut: l.members.Keeps(l.consumer(info.Name)), New: info.Delivered.Consumer == 0,
		Open: info.NumAckPending, Inside: info.NumWaiting, Pending: info.NumPending, Deliveries: info.Delivered.Consumer,
		Waiting: info.NumWaiting + l.members.Present(members.Consumer{Stream: l.id.Stream(), Name: info.Name}),
	}
	// Unreadable marks are those of nobody, and are set again.
	c.Marks.Life, _ = strconv.ParseUint(info.Config.Metadata[metaLife], 10, 64)
	c.Marks.Turn, _ = strconv.ParseUint(info.Config.Metadata[metaTurn], 10, 64)
	for _, last := range []*time.Time{info.Delivered.Last, info.AckFloor.Last} {
		if last != nil && last.After(c.Active) {
			c.Active = *last
		}
	}
	return c, true
}

// MakeConsumer creates a consumer, paused and without marks, or gives the one that
// exists the settings of cfg. One of that name that is no group's is refused with
// ErrConflict.
func (l *Log) MakeConsumer(ctx context.Context, cfg Config) (Consumer, error) {
	info, err := l.consumerInfo(ctx, cfg.Name)
	switch {
	case errors.Is(err, ErrNoConsumer):
		l.members.Shut(l.consumer(cfg.Name))
		paused := time.Now().AddDate(pauseYears, 0, 0)
		fresh := server.ConsumerConfig{PauseUntil: &paused, Metadata: map[string]string{metaLife: "0", metaTurn: "0"}}
		info, err = l.putConsumer(ctx, cfg.in(fresh), server.ActionCreate)
	case err != nil:
	case info.Config.Metadata[metaLife] == "":
		l.members.Admit(l.consumer(cfg.Name)) // its clients must not wait for the group's turn
		err = fmt.Errorf("%w: %s has a consumer %s that a client has created; convert it with: geomq group adopt %[3]s --log %s", jsapi.ErrConflict, l.id, cfg.Name, l.id.Log)
	default:
		if want := cfg.in(*info.Config); !reflect.DeepEqual(want, *info.Config) {
			info, err = l.putConsumer(ctx, want, server.ActionUpdate)
		}
	}
	if err != nil {
		return Consumer{}, fmt.Errorf("make the consumer %s of %s: %w", cfg.Name, l.id, err)
	}
	c, _ := l.groupConsumer(info)
	return c, nil
}

// in is c with these settings.
func (cfg *Config) in(c server.ConsumerConfig) server.ConsumerConfig {
	c.Name, c.Durable, c.Description = cfg.Name, cfg.Name, "geomq group "+cfg.Name
	// From the first offset on, so that it can be reset to any.
	c.DeliverPolicy, c.ReplayPolicy = server.DeliverAll, server.ReplayInstant
	c.AckPolicy, c.AckWait, c.BackOff = server.AckExplicit, cfg.AckWait, cfg.Backoff
	c.MaxDeliver, c.MaxAckPending = cmp.Or(max(cfg.MaxDeliver, 0), jsapi.Unlimited), cfg.MaxAckPending
	c.FilterSubject, c.FilterSubjects = string(cfg.Topic), nil
	if len(cfg.Topics) == 1 {
		c.FilterSubject = string(cfg.Topics[0])
	} else if len(cfg.Topics) > 1 {
		c.FilterSubject, c.FilterSubjects = "", cfg.Topics.Strings()
	}
	if len(c.BackOff) > 0 {
		c.AckWait = c.BackOff[0] // JetStream has it so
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

// PauseConsumer has a consumer deliver nothing more until ResumeConsumer, and its
// members wait. Acknowledgements of what was delivered still count.
func (l *Log) PauseConsumer(ctx context.Context, name string) error {
	l.members.Shut(l.consumer(name))
	return l.pauseConsumer(ctx, name, time.Now().AddDate(pauseYears, 0, 0))
}

// ResumeConsumer lets it deliver, and its members in.
func (l *Log) ResumeConsumer(ctx context.Context, name string) error {
	err := l.pauseConsumer(ctx, name, time.Time{})
	if err == nil {
		l.members.Admit(l.consumer(name))
	}
	return err
}

func (l *Log) consumer(name string) members.Consumer {
	return members.Consumer{Stream: l.id.Stream(), Name: name}
}

func (l *Log) pauseConsumer(ctx context.Context, name string, until time.Time) error {
	request := server.JSApiConsumerPauseRequest{PauseUntil: until}
	if err := l.api.Call(ctx, "CONSUMER.PAUSE."+l.id.Stream()+"."+name, request, nil); err != nil {
		return fmt.Errorf("pause or resume the consumer %s of %s: %w", name, l.id, err)
	}
	return nil
}

// MarkConsumer keeps marks with a consumer.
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

// RemoveConsumer takes a consumer away; that there is none is no error. Members that
// wait are told.
func (l *Log) RemoveConsumer(ctx context.Context, name string) error {
	err := l.api.Call(ctx, "CONSUMER.DELETE."+l.id.Stream()+"."+name, nil, nil)
	if err != nil && !jsapi.HasCode(err, jsapi.CodeConsumerNotFound) {
		return fmt.Errorf("remove the consumer %s of %s: %w", name, l.id, err)
	}
	l.members.Admit(l.consumer(name)) // where nobody answers any more
	return nil
}

// ResetConsumer has a paused consumer go on behind floor as if everything up to it
// had been acknowledged and nothing else. It returns when Acked says so, too. A floor
// beyond the log's end is refused with ErrBeyondEnd: the consumer would miss what is
// still to come.
func (l *Log) ResetConsumer(ctx context.Context, name string, floor geo.Offset) error {
	end, err := l.end(ctx)
	if err == nil && floor > end {
		err = fmt.Errorf("%w: it ends at %d", reading.ErrBeyondEnd, end)
	}
	if err == nil {
		err = l.resetConsumer(ctx, name, floor)
	}
	if err != nil {
		return fmt.Errorf("reset the consumer %s of %s to %d: %w", name, l.id, floor, err)
	}
	return nil
}

// resetConsumer repeats the order until its outcome is on file: while the server
// writes an older state it forgets to write this one.
func (l *Log) resetConsumer(ctx context.Context, name string, floor geo.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	return jsapi.Retry(ctx, func() error {
		if err := l.api.Call(ctx, "CONSUMER.RESET."+l.id.Stream()+"."+name, server.JSApiConsumerResetRequest{Seq: uint64(floor) + 1}, nil); err != nil {
			return err
		}
		acked, err := l.Acked(name)
		if err == nil && (acked.Last != floor || len(acked.Open) > 0) {
			err = fmt.Errorf("%w: its consumer %s stands at %d", jsapi.ErrNotYet, name, acked.Last)
		}
		return err
	})
}
