package logdef

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/gate"
	"geomq/geo"
)

// Snippet returns the configuration that makes an external NATS cluster route messages to a log's queues as an embedded
// broker does. It has the mappings for the producers' account, and each queue's stream as JSON in a comment. It fails
// if the log's key is a header.
func Snippet(log geo.LogName, origin geo.Region, topics []geo.Topic, s geo.Spread, secret []byte) (string, error) {
	if s.Header != "" {
		return "", fmt.Errorf("the key of log %s is the header %s, but NATS maps by subject only: use geomq's brokers, or use a subject token as the key", log, s.Header)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "# %s over %s: for the account whose clients publish to it, on every server.\nmappings {\n", log, s)
	for _, topic := range topics {
		for _, m := range gate.MappingsOf(topic, s, QueuesPrefix(log, s, secret)) {
			fmt.Fprintf(&b, "  %q: %q\n", m.Source, m.Destinations[0])
		}
	}
	b.WriteString("}\n# The streams of the queues, for JetStream's API or: nats stream add --config FILE\n")
	for _, id := range s.CommitLogs(log, origin) {
		stream, err := json.Marshal(map[string]any{
			"name": id.Stream(), "subjects": Subjects(id, topics, s, secret), "subject_transform": queueTransform(id),
			"storage": "file", "retention": "limits", "discard": "old", "num_replicas": 1, "allow_direct": true,
		})
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&b, "# %s\n", stream)
	}
	return b.String(), nil
}

// queueTransform returns the transform that restores the subjects of a queue's messages, or nil if they have no prefix.
func queueTransform(id geo.CommitLog) *server.SubjectTransformConfig {
	if id.Queue == geo.SoleQueue {
		return nil
	}
	return &server.SubjectTransformConfig{Source: "*.*.*.*.*.*.>", Destination: ">"} // GEOMQ.Q.<token>.<queue>.x.y.
}
