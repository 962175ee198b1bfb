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
	// Acked is its position.
	Acked Acked
	// Floor is the offset through which everything is acknowledged.
	Floor geo.Offset
}

// isClientDurable reports whether a client created the consumer with a durable name. Groups' consumers
// and those that feed another stream are not.
func isClientDurable(cfg *server.ConsumerConfig) bool {
	return cfg != nil && cfg.Durable != "" && !cursors.OfGroup(cfg) && !cfg.Direct && !cfg.Sourcing
}

// Durable returns the consumer that a client of team, which may be empty, has created as name.
// The error wraps ErrNoConsumer if there is none.
func (l *Log) Durable(ctx context.Context, team, name string) (Durable, error) {
	stored := name
	if team != "" {
		stored = team + teamSeparator + name
	}
	var info *server.ConsumerInfo
	var acked Acked
	err := l.onCursor(ctx, stored, func() (err error) {
		info, acked, err = l.cursors.Inspect(ctx, stored)
		return err
	})
	if err != nil {
		return Durable{}, l.wrap("look up", stored, err)
	}
	if !isClientDurable(info.Config) {
		return Durable{}, fmt.Errorf("%w: %s on %s is not a client's durable consumer", ErrNoConsumer, stored, l.id)
	}
	cfg := *info.Config
	d := Durable{
		Settings: cursors.ConfigOf(&cfg), Created: info.Created, DeliverSubject: cfg.DeliverSubject, Unsupported: unsupported(&cfg),
		InPlace: team == "" && cfg.DeliverSubject == "" && cfg.AckPolicy == server.AckExplicit && !cfg.HeadersOnly,
		Paused:  info.Paused, Acked: acked, Floor: geo.Offset(info.AckFloor.Stream),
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

// ConvertDurable turns a Durable with InPlace into a group's paused consumer in one update. It keeps its state, and its clients stay
// bound to it.
func (l *Log) ConvertDurable(ctx context.Context, cfg Config, marks Marks) error {
	err := l.onCursor(ctx, cfg.Name, func() error { return l.cursors.Convert(ctx, cfg, marks) })
	return l.wrap("convert", cfg.Name, err)
}

// DurableName identifies a client's durable consumer.
type DurableName struct {
	Log        geo.CommitLog
	Team, Name string
}

// LocalDurables lists the clients' durable consumers on the parts that this broker leads.
func (m *Manager) LocalDurables(ctx context.Context) (all []DurableName, err error) {
	for _, id := range m.service.Parts() {
		infos, err := m.service.Client(id).Infos(ctx)
		if err != nil {
			return all, fmt.Errorf("list the durable consumers of %s: %w", id, err)
		}
		for _, info := range infos {
			if !isClientDurable(info.Config) {
				continue
			}
			d := DurableName{Log: id, Name: info.Name}
			if team, name, ok := strings.Cut(info.Name, teamSeparator); ok {
				d.Team = team
				d.Name = name
			}
			all = append(all, d)
		}
	}
	return all, nil
}
