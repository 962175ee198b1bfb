package streams

import (
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/log/gate"
	"geomq/geo"
)

// Entrance is one of two subject patterns with which a queue captures producers' messages. Neither is a subset of the
// other, and the gate's subjects match both (gate.BothEntrances). An open queue uses one of them.
type Entrance string

// Entrances lists both entrances.
var Entrances = [2]Entrance{"x.*.", "*.y."}

// QueuesPrefix returns the prefix that precedes the queue number in a log's queue subjects.
func QueuesPrefix(log geo.LogName, s geo.Spread, secret []byte) string {
	return gate.QueuesPrefix(log, s, func(purpose string) string { return access.Token(secret, purpose) })
}

// Subjects returns the subjects that a log, or one of its queues at entrance e, captures from producers.
func Subjects(id geo.CommitLog, topics []geo.Topic, s geo.Spread, e Entrance, secret []byte) []string {
	prefix := ""
	if s.Several() {
		prefix = QueuesPrefix(id.Log, s, secret) + id.Queue.Label() + "." + string(e)
	}
	subjects := make([]string, len(topics))
	for i, topic := range topics {
		subjects[i] = prefix + string(topic)
	}
	return subjects
}

// EntrancePrefix returns the common prefix of a queue's subjects at one entrance: GEOMQ.Q.<token>.<queue>.<entrance>.
func EntrancePrefix(subject string) string {
	tokens := strings.SplitAfterN(subject, ".", 7)
	return strings.Join(tokens[:min(6, len(tokens))], "")
}

// PublishedSubject returns the subject that a producer used for a message that arrives at a log's stream.
func PublishedSubject(arrived string) string {
	if strings.HasPrefix(arrived, gate.QueueSubject) || strings.HasPrefix(arrived, gate.RoutedSubject) {
		return strings.TrimPrefix(arrived, EntrancePrefix(arrived))
	}
	return arrived
}

// byEntrance rewrites a queue's subject for entrance e.
func byEntrance(subject string, e Entrance) string {
	prefix := EntrancePrefix(subject)
	return prefix[:len(prefix)-len(e)] + string(e) + subject[len(prefix):]
}

// bySameEntrance returns the subjects of want at the entrance that the existing queue uses, so that adopting it opens
// no hidden entrance.
func bySameEntrance(have, want *server.StreamConfig) []string {
	if want.Metadata[SpreadKey] == "" || IsFenced(have) || len(have.Subjects) == 0 {
		return want.Subjects
	}
	return ByEntrance(want.Subjects, EntranceOf(have.Subjects[0]))
}

// EntranceOf returns the entrance of a queue's subject.
func EntranceOf(subject string) Entrance {
	if strings.HasSuffix(EntrancePrefix(subject), "."+string(Entrances[1])) {
		return Entrances[1]
	}
	return Entrances[0]
}

// ByEntrance rewrites a queue's subjects for entrance e.
func ByEntrance(subjects []string, e Entrance) []string {
	all := make([]string, len(subjects))
	for i, subject := range subjects {
		all[i] = byEntrance(subject, e)
	}
	return all
}
