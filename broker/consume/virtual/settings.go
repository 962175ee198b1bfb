package virtual

import (
	"encoding/json"
	"maps"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/cursors"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
)

// normalize checks a consumer's configuration and fills in JetStream's defaults. It returns the topics to consume.
func normalize(catalog Catalog, stream *Stream, cfg *server.ConsumerConfig, pedantic bool) (geo.Topics, error) {
	if err := consumers.Normalize(stream.Name, cfg, pedantic); err != nil {
		return nil, err
	}
	if err := checkSupported(stream, cfg, len(catalog.Parts(stream.Log))); err != nil {
		return nil, err
	}
	maps.DeleteFunc(cfg.Metadata, func(key, _ string) bool {
		ours := strings.HasPrefix(key, "geomq.") && key != group.OrderedMetadata
		return ours || strings.HasPrefix(key, serverMetadata)
	})
	return topicsOf(stream, cfg)
}

// checkSupported refuses the JetStream features that cannot span several parts.
func checkSupported(stream *Stream, cfg *server.ConsumerConfig, parts int) error {
	var feature string
	switch {
	case cfg.Direct || cfg.Sourcing:
		return refused("%s does not support sourcing; source one origin's stream, %s@REGION", stream.Name, stream.Log)
	case parts == 1:
		return nil
	case cfg.ReplayPolicy != server.ReplayInstant:
		feature = "replay_policy original"
	case cfg.SampleFrequency != "" && strings.TrimRight(cfg.SampleFrequency, "0%") != "":
		feature = "sample_freq"
	case cfg.PriorityPolicy != server.PriorityNone || len(cfg.PriorityGroups) > 0:
		feature = "priority groups"
	case cfg.DeliverPolicy == server.DeliverLastPerSubject && (cfg.Durable != "" || cfg.AckPolicy != server.AckNone):
		feature = "last_per_subject for consumers that are durable or acknowledge messages"
	default:
		return nil
	}
	return refused("%s does not support %s, because it merges several streams; omit it, or consume one origin's stream, %s@REGION", stream.Name, feature, stream.Log)
}

// topicsOf returns the subjects of the stream that pass a consumer's valid filters.
func topicsOf(stream *Stream, cfg *server.ConsumerConfig) (geo.Topics, error) {
	filters := jsapi.Filters(cfg)
	if len(filters) == 0 {
		filters = geo.Topics{">"}
	}
	common := stream.Topics.Intersect(filters)
	if len(common) == 0 {
		return nil, refused("the filter %s matches none of the subjects of %s (%s)", filters, stream.Name, stream.Topics)
	}
	// Filters that overlap in part may cover each other within the stream's topics, which JetStream would refuse.
	return common.Minimal(), nil
}

// sameConfig reports whether two normalized configurations are equal.
func sameConfig(a, b *server.ConsumerConfig) bool { return string(marshal(a)) == string(marshal(b)) }

func marshal(cfg *server.ConsumerConfig) json.RawMessage {
	data, _ := json.Marshal(cfg) // it was decoded from JSON
	return data
}

// checkUpdate refuses the changes that JetStream does not allow for an existing consumer.
func checkUpdate(old, cfg *server.ConsumerConfig) error {
	if err := cursors.CheckUpdate(*old, *cfg); err != nil {
		return err
	}
	if old.Durable != cfg.Durable {
		return refused("the durable name of consumer %s cannot be updated; delete the consumer first, or use another name", cfg.Name)
	}
	return nil
}
