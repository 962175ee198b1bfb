package logdef

import (
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/log/gate"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// baseStream returns the settings that origins and replicas share.
func baseStream(id geo.CommitLog, role Role, form string, replicas int, epochs geo.Epochs) server.StreamConfig {
	return server.StreamConfig{
		Name:     id.Stream(),
		Storage:  server.FileStorage,
		Replicas: max(replicas, 1),

		Retention: server.LimitsPolicy, Discard: server.DiscardOld,
		MaxMsgs: jsapi.Unlimited, MaxBytes: jsapi.Unlimited, MaxMsgsPer: jsapi.Unlimited, MaxConsumers: jsapi.Unlimited, MaxMsgSize: jsapi.Unlimited,

		AllowBatchPublish: true,
		Metadata: map[string]string{
			jsapi.MetaRole: string(role), formKey: form, jsapi.MetaVersion: jsapi.FormVersion, EpochsKey: epochs.String(),
		},
	}
}

// setHistory makes a bucket's log keep only the newest entries per key, and only the last of a purged key.
func setHistory(s *server.StreamConfig, history int) {
	if history > 0 {
		s.MaxMsgsPer = int64(history)
		s.AllowRollup = true
	}
}

// OfOrigin returns the definition of an origin.
func OfOrigin(c LogConfig, secret []byte) server.StreamConfig {
	s := baseStream(c.ID, Origin, formRaw, c.Replicas, epochsOr(c.Epochs))
	s.Subjects = Subjects(c.ID, c.Topics, c.Spread, secret)
	if c.Spread.Several() {
		s.Metadata[SpreadKey], s.Metadata[TopicsKey] = c.Spread.String(), Joined(c.Topics)
	}
	setHistory(&s, c.History)
	s.Placement = PlacementAt(c.Home)
	s.MaxAge = c.MaxAge
	s.MaxBytes = limit(c.MaxBytes)
	s.MaxMsgs = limit(c.MaxEntries)
	s.MaxMsgSize = c.MaxMsgSize
	s.Duplicates = dedupeWindow(c.DedupeWindow, c.MaxAge)
	if c.First > 1 {
		s.FirstSeq = uint64(c.First)
	}
	return s
}

func epochsOr(epochs geo.Epochs) geo.Epochs {
	if len(epochs) == 0 {
		return geo.FirstEpochs()
	}
	return epochs
}

// OfReplica returns the definition of a replica. It has no limits, because it is trimmed to the origin's
// first offset, and no subjects, because only an Appender writes it.
func OfReplica(c ReplicaConfig) server.StreamConfig {
	s := baseStream(c.ID, Replica, formEscaped, c.Replicas, epochsOr(c.Epochs))
	setHistory(&s, c.History)
	s.Placement = PlacementAt(c.Home)
	s.Duplicates = jsapi.MinDuplicateWindow
	if c.First > 1 {
		s.FirstSeq = uint64(c.First)
	}
	return s
}

// Joined returns topics as the value of TopicsKey.
func Joined(topics []geo.Topic) string {
	all := make([]string, len(topics))
	for i, topic := range topics {
		all[i] = string(topic)
	}
	return strings.Join(all, " ")
}

func limit(n int64) int64 {
	if n <= 0 {
		return jsapi.Unlimited
	}
	return n
}

// dedupeWindow applies the default, and JetStream's rule that the window may not exceed the maximum age.
func dedupeWindow(window, maxAge time.Duration) time.Duration {
	if window <= 0 {
		window = defaultDedupeWindow
	}
	window = max(window, jsapi.MinDuplicateWindow)
	if maxAge > 0 {
		window = min(window, maxAge)
	}
	return window
}

// QueuesPrefix returns the prefix that precedes the queue number in a log's queue subjects.
func QueuesPrefix(log geo.LogName, s geo.Spread, secret []byte) string {
	return gate.QueuesPrefix(log, s, func(purpose string) string { return access.Token(secret, purpose) })
}

// Subjects returns the subjects that a log, or one of its queues, captures from producers.
func Subjects(id geo.CommitLog, topics []geo.Topic, s geo.Spread, secret []byte) []string {
	prefix := ""
	if s.Several() {
		prefix = QueuesPrefix(id.Log, s, secret) + id.Queue.Label() + "." + gate.QueueInfix
	}
	subjects := make([]string, len(topics))
	for i, topic := range topics {
		subjects[i] = prefix + string(topic)
	}
	return subjects
}
