package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
)

const (
	// createTimeout bounds the requests that create a group at one address.
	createTimeout = 30 * time.Second
	// groupNameKey is the key of the group's name in the metadata of a consumer on a log's plain name.
	groupNameKey = "geomq.group"
)

// GroupConfig describes a consumer group that Work creates. Zero values are the defaults of `geomq group create`.
type GroupConfig struct {
	// Topics are the subjects to consume, with wildcards allowed. At least one is required, and all must belong to one log.
	Topics []string
	// From is where a new group starts: FromBeginning (the default), FromNew or FromTime.
	// An existing group keeps its position.
	From Start
	// AckWait is the time after which an unacknowledged message is redelivered; 30 s if 0.
	AckWait time.Duration
	// Backoff lists the delays before successive redeliveries, in place of AckWait. The last delay repeats.
	Backoff []time.Duration
	// MaxDeliver is the number of deliveries after which a message becomes a dead letter; unlimited if 0.
	MaxDeliver int
	// MaxAckPending limits the unacknowledged messages of each CommitLog; 1,000 if 0, and the maximum if -1.
	MaxAckPending int
}

// validate checks the settings that the broker cannot. The broker checks the limits.
func (g *GroupConfig) validate(name string) error {
	if err := group.CheckName(name); err != nil {
		return err
	}
	if len(g.Topics) == 0 {
		return errors.New("GroupConfig.Topics is empty")
	}
	for _, topic := range g.Topics {
		if _, err := geo.ParseTopic(topic); err != nil {
			return fmt.Errorf("%w: %w", ErrSubject, err)
		}
	}
	if g.From.offset > 0 {
		return fmt.Errorf("%w: each region has its own offsets; use FromBeginning, FromNew or FromTime", ErrStart)
	}
	if g.AckWait < 0 || g.MaxDeliver < 0 || g.MaxAckPending < -1 {
		return errors.New("AckWait and MaxDeliver must not be negative, and MaxAckPending must be at least -1")
	}
	return nil
}

func (g *GroupConfig) consumerConfig(name string) jetstream.ConsumerConfig {
	cfg := jetstream.ConsumerConfig{
		Durable: name, AckPolicy: jetstream.AckExplicitPolicy,
		AckWait: g.AckWait, BackOff: g.Backoff, MaxDeliver: g.MaxDeliver, MaxAckPending: g.MaxAckPending,
	}
	if len(g.Topics) == 1 {
		cfg.FilterSubject = g.Topics[0]
	} else {
		cfg.FilterSubjects = g.Topics
	}
	switch {
	case g.From.new:
		cfg.DeliverPolicy = jetstream.DeliverNewPolicy
	case !g.From.since.IsZero():
		cfg.DeliverPolicy, cfg.OptStartTime = jetstream.DeliverByStartTimePolicy, &g.From.since
	}
	return cfg
}

// createGroup creates or updates the group and returns its name, which differs from name if a group of another log has
// that. The error wraps ErrCreateGroup or ErrDenied unless another address is worth trying.
func createGroup(ctx context.Context, js jetstream.JetStream, name string, g *GroupConfig) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	log, err := findLog(ctx, js, name, g.Topics)
	if err != nil {
		return "", err
	}
	consumer, err := putConsumer(ctx, js, log, g.consumerConfig(name))
	refusal, refused := errors.AsType[*jetstream.APIError](err)
	switch {
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return "", errCreateUnsupported(name)
	case refused && refusal.Code < 500:
		return "", fmt.Errorf("%w %s: %w", ErrCreateGroup, name, err)
	case err != nil:
		return "", fmt.Errorf("create group %s: %w", name, denied(js.Conn(), "$JS.API", err))
	}
	return cmp.Or(consumer.CachedInfo().Config.Metadata[groupNameKey], name), nil
}

// putConsumer creates or updates a consumer. JetStream refuses to change a consumer's start, so if the request fails and the
// consumer exists, putConsumer repeats it with the existing start. Otherwise a program whose start time depends on the
// clock could start only once.
func putConsumer(ctx context.Context, js jetstream.JetStream, stream string, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	consumer, err := js.CreateOrUpdateConsumer(ctx, stream, cfg)
	if _, refused := errors.AsType[*jetstream.APIError](err); !refused {
		return consumer, err
	}
	existing, lookupErr := js.Consumer(ctx, stream, cfg.Durable)
	if lookupErr != nil {
		return nil, err
	}
	old := existing.CachedInfo().Config
	cfg.DeliverPolicy = old.DeliverPolicy
	cfg.OptStartSeq = old.OptStartSeq
	cfg.OptStartTime = old.OptStartTime
	return js.CreateOrUpdateConsumer(ctx, stream, cfg)
}

// findLog returns the plain name of the log that stores all topics of the named group.
func findLog(ctx context.Context, js jetstream.JetStream, name string, topics []string) (string, error) {
	var logs []string
	for _, topic := range topics {
		lister := js.StreamNames(ctx, jetstream.WithStreamListSubject(topic))
		var streams []string
		for stream := range lister.Name() {
			streams = append(streams, stream)
		}
		if err := denied(js.Conn(), "$JS.API", lister.Err()); err != nil {
			return "", fmt.Errorf("look up the log of %s: %w", topic, err)
		}
		if len(streams) == 0 {
			return "", fmt.Errorf("%w %s: %w stores %s; see geomq log ls", ErrCreateGroup, name, ErrNoLog, topic)
		}
		if streams = slices.DeleteFunc(streams, func(s string) bool { return strings.Contains(s, "@") }); len(streams) == 0 {
			return "", errCreateUnsupported(name)
		}
		logs = append(logs, streams...)
	}
	slices.Sort(logs)
	if logs = slices.Compact(logs); len(logs) > 1 {
		return "", fmt.Errorf("%w %s: its topics belong to several logs (%s); use one group for each log, or geomq group create",
			ErrCreateGroup, name, strings.Join(logs, ", "))
	}
	parts, err := listLogNames(ctx, js)
	if err == nil && !slices.ContainsFunc(parts, func(part geo.CommitLog) bool { return string(part.Log) == logs[0] }) {
		err = fmt.Errorf("%w %s: %s is a plain JetStream stream, not a geomq log", ErrCreateGroup, name, logs[0])
	}
	return logs[0], err
}

func errCreateUnsupported(name string) error {
	return fmt.Errorf("%w %s: the broker does not let clients create groups; upgrade geomq, or run geomq group create and leave WorkConfig.Create nil",
		ErrCreateGroup, name)
}
