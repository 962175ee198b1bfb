package migrate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
)

// A check returns how a stream's setting differs from the log's behaviour and what to do, or "" if it does not.
type check func(preflight) string

// A rule classifies one field of a stream's configuration. The zero rule is for a field that needs no attention.
type rule struct {
	// refuse checks for a setting with which the migration cannot finish, or the log cannot replace the stream.
	refuse check
	// warn checks for behaviour that clients lose at the cut-over.
	warn check
}

// rules has a rule for every field of nats-server's StreamConfig, by its JSON name.
var rules = map[string]rule{
	// These describe the stream or its storage, and do not affect clients.
	"name": {}, "description": {}, "metadata": {}, "placement": {}, "storage": {}, "persist_mode": {},
	// Offsets are preserved, and logs allow direct gets and fast batches.
	"first_seq": {}, "allow_direct": {}, "allow_batched": {},
	// The cut-over opens the log after a sealed stream's last message.
	"sealed": {},
	// These only take effect with mirror and discard, which have rules.
	"mirror_direct": {}, "discard_new_per_subject": {},

	"subjects": {refuse: missingTopics},
	"retention": {refuse: func(f preflight) string {
		return when(f.stream.Retention != jetstream.LimitsPolicy, "the stream removes acknowledged messages (retention: %s), and a log does not: let its consumers finish, and point its producers here", f.stream.Retention)
	}},
	"mirror": {refuse: func(f preflight) string {
		return when(f.stream.Mirror != nil, "the stream is a mirror: take over the stream that it copies")
	}},
	"sources": {refuse: func(f preflight) string {
		return when(len(f.stream.Sources) > 0, "the stream receives messages from other streams, also after a cut-over: remove its sources first")
	}},
	"subject_transform": {refuse: func(f preflight) string {
		return when(f.stream.SubjectTransform != nil, "the stream has a subject_transform and a log has none, so consumers that filter on transformed subjects would receive nothing: publish to the final subjects, and remove the transform first")
	}},
	"no_ack": {refuse: func(f preflight) string {
		return when(f.stream.NoAck, "the stream has no_ack, and the cut-over needs an acknowledgement to find its end: turn no_ack off first")
	}},
	"allow_msg_counter": {refuse: func(f preflight) string {
		return when(f.stream.AllowMsgCounter, "the stream holds counters (allow_msg_counter), and a log rejects every increment: create a stream of your own for them instead (docs/features.md)")
	}},
	"max_consumers": {
		refuse: func(f preflight) string {
			return when(!f.begun && f.stream.MaxConsumers > 0 && f.state.Consumers >= f.stream.MaxConsumers, "the stream has reached max_consumers (%d), and copying needs a consumer: raise the limit or delete a consumer", f.stream.MaxConsumers)
		},
		warn: func(f preflight) string {
			return when(f.stream.MaxConsumers > 0, "the log does not limit the number of consumers")
		},
	},

	"allow_msg_schedules": {warn: func(f preflight) string {
		return when(f.stream.AllowMsgSchedules, "pending schedules are copied as ordinary messages and never fire in the log, which rejects new ones; let them fire before the cut-over, and use delayed messages instead (docs/features.md)")
	}},
	"allow_msg_ttl": {warn: func(f preflight) string {
		return when(f.stream.AllowMsgTTL, "copied messages do not expire by their TTL, and the log rejects messages with Nats-TTL; remove that header from producers, and use retention.max_age")
	}},
	"subject_delete_marker_ttl": {warn: func(f preflight) string {
		return when(f.stream.SubjectDeleteMarkerTTL > 0, "the log writes no marker when a subject's last message expires; change consumers that rely on markers")
	}},
	"allow_rollup_hdrs": {warn: func(f preflight) string {
		return when(f.stream.AllowRollup, "copied rollups remove nothing, and the log rejects messages with Nats-Rollup; remove that header from producers")
	}},
	"allow_atomic": {warn: func(f preflight) string {
		return when(f.stream.AllowAtomicPublish, "the log rejects atomic batches; publish their messages individually")
	}},
	"republish": {warn: func(f preflight) string {
		if f.stream.RePublish == nil {
			return ""
		}
		return fmt.Sprintf("the log republishes nothing, so subscribers of %s receive no messages after the cut-over; give them a consumer", f.stream.RePublish.Destination)
	}},
	"max_msgs_per_subject": {warn: func(f preflight) string {
		return when(f.stream.MaxMsgsPerSubject > 0, "the log keeps all messages of a subject, not only the last %d; for the latest value of each key, use a bucket (docs/features.md)", f.stream.MaxMsgsPerSubject)
	}},
	"discard": {warn: func(f preflight) string {
		return when(f.stream.Discard == jetstream.DiscardNew, "a full log removes its oldest messages instead of rejecting new ones; set its retention high enough")
	}},
	"deny_delete": {warn: func(f preflight) string {
		return when(f.stream.DenyDelete, "administrators can delete the log's messages with geomq log delete; limit who has that role")
	}},
	"deny_purge": {warn: func(f preflight) string {
		return when(f.stream.DenyPurge, "administrators can purge the log with geomq log purge; limit who has that role")
	}},
	"consumer_limits": {warn: func(f preflight) string {
		return when(f.stream.ConsumerLimits != jetstream.StreamConsumerLimits{}, "new consumers of the log do not inherit these limits; set them in each consumer")
	}},
	"compression": {warn: func(f preflight) string {
		return when(f.stream.Compression != jetstream.NoCompression && f.log.Uncompressed, "the log is stored uncompressed; allow for %s on each broker", megabytes(f.state.Bytes))
	}},
	"num_replicas": {warn: func(f preflight) string {
		return when(f.stream.Replicas > 1 && f.log.Mode != configs.ModeSync, "the stream has %d replicas, and the log acknowledges a message that one broker has stored; for a quorum, use three brokers and mode: sync", f.stream.Replicas)
	}},
	"duplicate_window": {warn: func(f preflight) string {
		return when(f.stream.Duplicates > f.log.EffectiveDedupeWindow(), "the stream detects duplicates for %s and the log for %s; raise the log's dedupe_window", configs.Duration(f.stream.Duplicates), configs.Duration(f.log.EffectiveDedupeWindow()))
	}},
	"max_msg_size": {
		refuse: func(f preflight) string {
			return when(f.stream.MaxMsgSize > 0 && f.stream.MaxMsgSize < probeSize && !f.stream.Sealed, "the stream's max_msg_size is too small for the request that finds its end at the cut-over: raise it to %d", probeSize)
		},
		warn: sizeDifference,
	},
	"max_age": {warn: func(f preflight) string {
		return limitDifference("max_age", configs.Duration(f.stream.MaxAge), configs.Duration(f.log.Retention.MaxAge), configs.Duration(f.age()))
	}},
	"max_bytes": {warn: func(f preflight) string {
		return limitDifference("max_bytes", configs.Bytes(f.stream.MaxBytes), f.log.Retention.MaxBytes, configs.Bytes(f.state.Bytes))
	}},
	"max_msgs": {warn: func(f preflight) string {
		return limitDifference("max_entries", f.stream.MaxMsgs, f.log.Retention.MaxEntries, int64(f.state.Msgs))
	}},
}

// when formats a message if a condition holds, and returns "" otherwise.
func when(condition bool, format string, args ...any) string {
	if !condition {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

// limitDifference compares a limit of the stream with the log's retention. Zero or less is no limit.
func limitDifference[T ~int64](option string, stream, log, used T) string {
	return cmp.Or(
		when(log > 0 && used > log, "the stream's messages exceed the log's retention.%s (%v), so the oldest are removed as soon as they are copied; raise it to keep them", option, log),
		when(stream <= 0 && log > 0, "the stream has no limit, and the log removes its oldest messages at %v; remove retention.%s to keep them", log, option),
		when(stream > 0 && log <= 0, "the stream's limit is %v, and the log has none; set retention.%s", stream, option),
		when(stream > 0 && log != stream, "the stream's limit is %v, and the log's is %v; check retention.%s", stream, log, option),
	)
}

// sizeDifference compares the largest message that the stream accepts with the log's.
func sizeDifference(f preflight) string {
	limit := int64(f.stream.MaxMsgSize)
	return cmp.Or(
		when(f.largest > f.maxSize && (limit <= 0 || limit > f.maxSize), "a message of more than %d bytes stops the copy, and the other server accepts %d; see broker.max_payload", f.maxSize, f.largest),
		when(limit > 0 && limit < f.maxSize, "the stream accepts messages of up to %d bytes and the log of up to %d; see broker.max_payload", limit, f.maxSize),
	)
}

// A warning is a setting of the stream whose behaviour the log does not have.
type warning struct{ setting, text string }

// warnings returns the warnings for a stream, ordered by setting. They include the settings of a newer server that
// have no rule.
func warnings(f preflight) (all []warning) {
	for setting, rule := range rules {
		if rule.warn != nil {
			all = append(all, warning{setting, rule.warn(f)})
		}
	}
	for setting, value := range f.settings {
		_, known := rules[setting]
		all = append(all, warning{setting, when(!known && isSet(value), "this version of geomq does not know the setting, and the log does not have it; check whether clients rely on it")})
	}
	all = slices.DeleteFunc(all, func(w warning) bool { return w.text == "" })
	slices.SortFunc(all, func(a, b warning) int { return cmp.Compare(a.setting, b.setting) })
	return all
}

// refusals returns the reasons in a stream's configuration for which a log cannot take it over.
func refusals(f preflight) (all []string) {
	for _, setting := range slices.Sorted(maps.Keys(rules)) {
		if refuse := rules[setting].refuse; refuse != nil {
			all = append(all, refuse(f))
		}
	}
	return slices.DeleteFunc(all, func(reason string) bool { return reason == "" })
}

// isSet reports whether a JSON value differs from the zero value of its type.
func isSet(value json.RawMessage) bool {
	return !slices.Contains([]string{"null", "false", "0", `""`, "{}", "[]"}, string(value))
}
