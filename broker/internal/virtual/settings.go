package virtual

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/internal/jsapi"
	"geomq/geo"
	"geomq/geo/group"
)

// normalize checks a consumer's configuration and fills in JetStream's defaults. It returns the topics to consume.
func normalize(stream *Stream, cfg *server.ConsumerConfig) (geo.Topics, error) {
	if err := cmp.Or(checkSupported(stream, cfg), checkConsistent(cfg)); err != nil {
		return nil, err
	}
	if cfg.MaxDeliver <= 0 {
		cfg.MaxDeliver = -1
	}
	if cfg.AckPolicy != server.AckNone {
		cfg.AckWait, cfg.MaxAckPending = cmp.Or(cfg.AckWait, server.JsAckWaitDefault), cmp.Or(cfg.MaxAckPending, server.JsDefaultMaxAckPending)
	}
	if len(cfg.BackOff) > 0 {
		cfg.AckWait = cfg.BackOff[0]
	}
	if cfg.DeliverSubject == "" {
		cfg.MaxWaiting = cmp.Or(cfg.MaxWaiting, server.JSWaitQueueDefaultMax)
	}
	if cfg.Durable == "" {
		cfg.InactiveThreshold = cmp.Or(cfg.InactiveThreshold, server.JsDeleteWaitTimeDefault)
	}
	maps.DeleteFunc(cfg.Metadata, func(key, _ string) bool {
		return strings.HasPrefix(key, "_nats.") || strings.HasPrefix(key, "geomq.") && key != group.OrderedMetadata
	})
	return topicsOf(stream, cfg)
}

// checkSupported refuses the JetStream features that cannot span several streams.
func checkSupported(stream *Stream, cfg *server.ConsumerConfig) *server.ApiError {
	var feature string
	switch {
	case cfg.AckPolicy != server.AckExplicit && cfg.AckPolicy != server.AckNone:
		return refused("%s supports the ack policies explicit and none, not %s; acknowledge each message, or consume %s@REGION", stream.Name, cfg.AckPolicy, stream.Log)
	case cfg.Direct || cfg.Sourcing:
		feature = "sourcing"
	case cfg.ReplayPolicy != server.ReplayInstant:
		feature = "replay_policy original"
	case cfg.RateLimit > 0:
		feature = "rate_limit_bps"
	case cfg.SampleFrequency != "" && strings.TrimRight(cfg.SampleFrequency, "0%") != "":
		feature = "sample_freq"
	case cfg.PauseUntil != nil && cfg.PauseUntil.After(time.Now()):
		feature = "pause_until"
	case cfg.PriorityPolicy != server.PriorityNone || len(cfg.PriorityGroups) > 0:
		feature = "priority groups"
	case cfg.DeliverPolicy == server.DeliverLastPerSubject && (cfg.Durable != "" || cfg.AckPolicy != server.AckNone):
		feature = "last_per_subject for consumers that are durable or acknowledge messages"
	default:
		return nil
	}
	return refused("%s does not support %s; omit it, or consume one origin's stream, %s@REGION", stream.Name, feature, stream.Log)
}

// checkConsistent applies JetStream's checks to the settings that no backing consumer sees.
func checkConsistent(cfg *server.ConsumerConfig) *server.ApiError {
	push := cfg.DeliverSubject != ""
	switch {
	case (cfg.DeliverPolicy == server.DeliverByStartSequence) != (cfg.OptStartSeq > 0):
		return refused("opt_start_seq and the deliver policy by_start_sequence require each other")
	case (cfg.DeliverPolicy == server.DeliverByStartTime) != (cfg.OptStartTime != nil):
		return refused("opt_start_time and the deliver policy by_start_time require each other")
	case !push && cfg.Heartbeat > 0:
		return server.NewJSConsumerHBRequiresPushError()
	case !push && cfg.FlowControl:
		return server.NewJSConsumerFCRequiresPushError()
	case push && cfg.MaxWaiting != 0:
		return server.NewJSConsumerPushMaxWaitingError()
	case cfg.FlowControl && cfg.Heartbeat == 0:
		return server.NewJSConsumerWithFlowControlNeedsHeartbeatsError()
	case cfg.Heartbeat != 0 && cfg.Heartbeat < 100*time.Millisecond:
		return server.NewJSConsumerSmallHeartbeatError()
	case cfg.AckWait < 0 || cfg.InactiveThreshold < 0 || cfg.MaxWaiting < 0 || slices.ContainsFunc(cfg.BackOff, func(d time.Duration) bool { return d < 0 }):
		return refused("ack_wait, backoff, inactive_threshold and max_waiting must not be negative")
	case cfg.MaxDeliver > 0 && len(cfg.BackOff) > cfg.MaxDeliver:
		return server.NewJSConsumerMaxDeliverBackoffError()
	case len(cfg.Description) > server.JSMaxDescriptionLen:
		return server.NewJSConsumerDescriptionTooLongError(server.JSMaxDescriptionLen)
	}
	return nil
}

// maxFilters bounds the filter subjects of a consumer, which are compared in pairs.
const maxFilters = 256

// topicsOf returns the subjects of the stream that pass a consumer's filters.
func topicsOf(stream *Stream, cfg *server.ConsumerConfig) (geo.Topics, error) {
	filters := jsapi.Filters(cfg)
	switch {
	case cfg.FilterSubject != "" && len(cfg.FilterSubjects) > 0:
		return nil, server.NewJSConsumerDuplicateFilterSubjectsError()
	case slices.Contains(cfg.FilterSubjects, ""):
		return nil, server.NewJSConsumerEmptyFilterError()
	case len(filters) > maxFilters:
		return nil, refused("a consumer of %s can have %d filter subjects, not %d; use wildcards", stream.Name, maxFilters, len(filters))
	case len(filters) == 0:
		filters = geo.Topics{">"}
	}
	for i, filter := range filters {
		switch {
		case !server.IsValidSubject(string(filter)):
			return nil, refused("the filter %q is not a valid subject", filter)
		case filters[:i].Overlaps(filter):
			return nil, server.NewJSConsumerOverlappingSubjectFiltersError()
		case !stream.Topics.Overlaps(filter):
			return nil, refused("the filter %s matches none of the subjects of %s (%s)", filter, stream.Name, stream.Topics)
		}
	}
	return stream.Topics.Intersect(filters), nil
}

// sameConfig reports whether two normalized configurations are equal.
func sameConfig(a, b *server.ConsumerConfig) bool { return string(marshal(a)) == string(marshal(b)) }

func marshal(cfg *server.ConsumerConfig) json.RawMessage {
	data, _ := json.Marshal(cfg) // it was decoded from JSON
	return data
}

// checkUpdate refuses the changes that JetStream does not allow for an existing consumer.
func checkUpdate(old, cfg *server.ConsumerConfig) error {
	var setting string
	switch {
	case old.DeliverPolicy != cfg.DeliverPolicy || old.OptStartSeq != cfg.OptStartSeq || old.OptStartTime != nil && !old.OptStartTime.Equal(*cfg.OptStartTime):
		setting = "deliver policy"
	case old.AckPolicy != cfg.AckPolicy:
		setting = "ack policy"
	case (old.DeliverSubject == "") != (cfg.DeliverSubject == ""):
		setting = "choice between pull and push"
	case old.Durable != cfg.Durable:
		setting = "durable name"
	default:
		return nil
	}
	err := refused("the %s of consumer %s cannot be updated; delete the consumer first, or use another name", setting, cfg.Name)
	err.ErrCode = uint16(server.JSConsumerCreateErrF)
	return err
}
