package migrate

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
)

// preflight determine whether a stream can be migrated into a log.
type preflight struct {
	stream jetstream.StreamConfig
	state  jetstream.StreamState
	// settings is the configuration as the server sent it, with the fields that the client library does not know.
	settings map[string]json.RawMessage
	// largest is the source server's maximum payload.
	largest int64

	log    configs.Log
	region geo.Region
	// elects reports that the region has a master and slaves.
	elects bool
	queues int
	// last is the log's last offset. begun reports that its entries came from this migration.
	last    geo.Offset
	begun   bool
	maxSize int64
	free    uint64 // bytes; 0 if unknown
	copied  uint64 // bytes that the log already has
}

// blockers returns the reasons that prevent the migration, each with a remedy.
func blockers(f preflight) (all []string) {
	in := func(is bool, text string, about ...any) {
		if is {
			all = append(all, fmt.Sprintf(text, about...))
		}
	}
	in(f.elects, "%s has a master and slaves, where a log's offsets jump with each new master: migrate the stream in a region of one broker, or of three with mode: sync", f.region)
	in(f.queues > 1, "%s has %d queues, but a stream is a single sequence: start with queues: 1, and raise the number afterwards (geomq log queues)", f.log.Name, f.queues)
	in(f.last > 0 && !f.begun, "%s has used offsets up to %d, which would conflict with the stream's: migrate the stream into a log of another name", f.log.Name, f.last)
	missing := f.state.Bytes - min(f.state.Bytes, f.copied)
	in(f.free > 0 && missing > f.free, "the stream has %s, but the disk has only %s available", megabytes(missing), megabytes(f.free))
	return append(all, refusals(f)...)
}

// age returns the age of the stream's oldest message, or 0 if it is empty.
func (p preflight) age() time.Duration {
	if p.state.Msgs == 0 {
		return 0
	}
	return time.Since(p.state.FirstTime)
}

// missingTopics checks that the log's topics cover the stream's subjects.
func missingTopics(f preflight) string {
	left := uncovered(f.stream.Subjects, f.log.Topics)
	return when(len(left) > 0, "%s has no topic for the stream's subjects %s: set topics: [%s] in the configuration, and restart the nodes",
		f.log.Name, strings.Join(left, ", "), strings.Join(f.stream.Subjects, ", "))
}

// uncovered returns the subjects that no topic fully covers.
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
