package taking

import (
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
)

// facts are what decides whether a log can take a stream over.
type facts struct {
	stream jetstream.StreamConfig
	state  jetstream.StreamState
	// largest is what the other server lets in.
	largest int64

	log    configs.Log
	region geo.Region
	// elects says that the region has a master and slaves.
	elects bool
	queues int
	// last is where the log ends. It goes on with the stream's where it has begun already.
	last  geo.Offset
	begun bool
	most  int64
	free  uint64 // bytes; 0 is not known
}

// obstacles are what stands in the way, each with what to do.
func obstacles(f facts) (all []string) {
	in := func(is bool, text string, about ...any) {
		if is {
			all = append(all, fmt.Sprintf(text, about...))
		}
	}
	c := f.stream
	in(f.elects, "%s has a master and slaves, where a log's offsets jump with each new master: take the stream over in a region of one broker, or of three with mode: sync", f.region)
	in(f.queues > 1, "%s has %d queues, and a stream has one order: begin with queues: 1, and raise the number afterwards (geomq log queues)", f.log.Name, f.queues)
	in(f.last > 0 && !f.begun, "%s has used offsets up to %d, which would be those of other messages: take the stream over into a log of another name", f.log.Name, f.last)
	in(c.Retention != jetstream.LimitsPolicy, "the stream forgets what is acknowledged (retention: %s), and a log doesn't: have its consumers finish, and point its producers here", c.Retention)
	in(c.Mirror != nil, "the stream is a mirror: take over the stream that it copies")
	in(len(c.Sources) > 0, "the stream gets messages from other streams, which would go on: take these out of its sources first")
	if left := uncovered(c.Subjects, f.log.Topics); len(left) > 0 {
		in(true, "%s has no topic for %s, of which the stream has messages: write topics: [%s] into the configuration, and start the nodes again",
			f.log.Name, strings.Join(left, ", "), strings.Join(c.Subjects, ", "))
	}
	in(f.free > 0 && f.state.Bytes > f.free, "the stream has %s, and the disk has room for %s", megabytes(f.state.Bytes), megabytes(f.free))
	return all
}

// remarks are what a person should know before.
func remarks(f facts) (all []string) {
	if largest := f.largest; largest > f.most && (f.stream.MaxMsgSize <= 0 || int64(f.stream.MaxMsgSize) > f.most) {
		all = append(all, fmt.Sprintf("messages of more than %d bytes would stop it, and the other server lets in %d: see broker.max_payload", f.most, largest))
	}
	if age := f.log.Retention.MaxAge; age > 0 && f.state.Msgs > 0 && time.Since(f.state.FirstTime) > age {
		all = append(all, fmt.Sprintf("the log keeps messages for %s: what is older goes as soon as it has come", age))
	}
	return all
}

// uncovered are the subjects of which some are in no topic.
func uncovered(subjects []string, topics []geo.Topic) (left []string) {
	for _, subject := range subjects {
		covered := false
		for _, topic := range topics {
			covered = covered || topic.Covers(geo.Topic(subject))
		}
		if !covered {
			left = append(left, subject)
		}
	}
	return left
}

func megabytes(bytes uint64) string { return fmt.Sprintf("%.1f MB", float64(bytes)/1e6) }
