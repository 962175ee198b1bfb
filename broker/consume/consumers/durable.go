package consumers

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/server/datadir"
	"geomq/geo"
)

// teamSeparator stands between a team and its consumer's name in the stored name; see package tenants.
const teamSeparator = "@"

// Durable is a durable consumer that a client has created on a log.
type Durable struct {
	// Settings.Name is the stored name. Settings.Topics is empty if the consumer has no filter.
	Settings Config
	// JSON is the configuration in JetStream's format, with the name that the application uses.
	JSON    json.RawMessage
	Created time.Time
	// DeliverSubject is empty for a pull consumer.
	DeliverSubject string
	// Unsupported names the setting that a group cannot represent, or is empty.
	Unsupported string
	// InPlace reports whether ConvertDurable can keep the consumer. Otherwise it must be replaced.
	InPlace bool
	Paused  bool
	// InFlight is the number of delivered messages that are not acknowledged.
	InFlight int
	// Floor is the offset through which everything is acknowledged.
	Floor geo.Offset

	deliveries uint64
}

// isClientDurable reports whether a client created the consumer with a durable name. Groups' consumers
// and those that feed another stream are not.
func isClientDurable(cfg *server.ConsumerConfig) bool {
	return cfg != nil && cfg.Durable != "" && !OfGroup(cfg) && !cfg.Direct && !cfg.Sourcing
}

// Durable returns the consumer that a client of team, which may be empty, has created as name.
// The error wraps ErrNoConsumer if there is none.
func (l *Log) Durable(ctx context.Context, team, name string) (Durable, error) {
	stored := name
	if team != "" {
		stored = team + teamSeparator + name
	}
	info, err := l.jetStream.Info(ctx, stored)
	if err != nil {
		return Durable{}, fmt.Errorf("look up the consumer %s of %s: %w", stored, l.id, err)
	}
	if info == nil || !isClientDurable(info.Config) {
		return Durable{}, fmt.Errorf("%w: %s on %s is not a client's durable consumer", ErrNoConsumer, stored, l.id)
	}
	cfg := *info.Config
	d := Durable{
		Settings: cursors.ConfigOf(&cfg),
		Created:  info.Created, DeliverSubject: cfg.DeliverSubject, Unsupported: unsupported(&cfg), InPlace: team == "" && l.convertible(&cfg),
		Paused: info.Paused, InFlight: info.NumAckPending, Floor: geo.Offset(info.AckFloor.Stream), deliveries: info.Delivered.Consumer,
	}
	if info.NumAckPending == 0 && info.NumRedelivered == 0 { // JetStream reports no ack floor before the first acknowledgement
		d.Floor = geo.Offset(info.Delivered.Stream)
	}
	cfg.Name = name
	cfg.Durable = name
	cfg.PauseUntil = nil
	cfg.Metadata = maps.Clone(cfg.Metadata)
	maps.DeleteFunc(cfg.Metadata, func(key, _ string) bool { return strings.HasPrefix(key, "_nats.") })
	d.JSON, err = json.Marshal(cfg)
	return d, err
}

func unsupported(cfg *server.ConsumerConfig) string {
	switch {
	case cfg.AckPolicy != server.AckExplicit && cfg.AckPolicy != server.AckNone:
		return "ack policy " + cfg.AckPolicy.String()
	case len(cfg.PriorityGroups) > 0:
		return "priority groups"
	case cfg.ReplayPolicy != server.ReplayInstant:
		return "replay policy original"
	case cfg.RateLimit > 0:
		return "a rate limit"
	}
	return ""
}

// convertible reports whether the settings that JetStream cannot update are those of a group's consumer.
func (l *Log) convertible(cfg *server.ConsumerConfig) bool {
	return cfg.DeliverSubject == "" && cfg.DeliverPolicy == server.DeliverAll && cfg.AckPolicy == server.AckExplicit &&
		!cfg.MemoryStorage && (cfg.Replicas == 0 || l.manager.api.Standalone) && cfg.MaxWaiting >= server.JSWaitQueueDefaultMax
}

// DurableAcked reads the state of d. current is false if the file lags behind d, or is not on this server:
// a client can ask for memory storage, or for fewer replicas than the log has.
func (l *Log) DurableAcked(d *Durable) (acked Acked, current bool, err error) {
	acked, err = l.jetStream.acked(d.Settings.Name)
	return acked, acked.Deliveries >= d.deliveries && len(acked.Open) <= d.InFlight, err
}

// ConvertDurable turns a paused Durable with InPlace into a group's consumer in one update. It keeps its state, and
// its clients stay bound to it. Package upgrade then imports it as a cursor.
func (l *Log) ConvertDurable(ctx context.Context, cfg Config, marks Marks) error {
	if err := l.jetStream.adopt(ctx, cfg, marks); err != nil {
		return fmt.Errorf("convert the consumer %s of %s: %w", cfg.Name, l.id, err)
	}
	return nil
}

// DurableName identifies a client's durable consumer.
type DurableName struct {
	Log        geo.CommitLog
	Team, Name string
}

// LocalDurables lists the clients' durable consumers that s hosts on logs. It asks no other broker.
func LocalDurables(s *server.Server) (all []DurableName, err error) {
	if s == nil {
		return nil, server.ErrServerNotRunning
	}
	info, err := s.Jsz(&server.JSzOptions{Account: datadir.AppAccount, Streams: true, Consumer: true, Config: true, Limit: 1 << 20})
	if err != nil {
		return nil, fmt.Errorf("list durable consumers: %w", err)
	}
	for _, account := range info.AccountDetails {
		for _, stream := range account.Streams {
			id, err := geo.ParseCommitLog(stream.Name)
			for _, c := range stream.Consumer {
				if err != nil || c == nil || !isClientDurable(c.Config) {
					continue
				}
				d := DurableName{Log: id, Name: c.Name}
				if team, name, ok := strings.Cut(c.Name, teamSeparator); ok {
					d.Team, d.Name = team, name
				}
				all = append(all, d)
			}
		}
	}
	return all, nil
}
