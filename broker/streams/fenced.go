package streams

import (
	"fmt"
	"maps"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/gate"
	"geomq/broker/jsapi"
	"geomq/broker/metadata"
	"geomq/geo"
)

// What a fenced stream looks like: it captures its ingest subject alone, as a
// replica does, and has none of the limits that could discard entries when holes
// are made in it. Those it had stand in its metadata.

func IsFenced(c *server.StreamConfig) bool { return c.Metadata[metadata.FencedKey] != "" }

// Fence is c behind a fence.
func Fence(c server.StreamConfig, id geo.CommitLog, secret []byte) server.StreamConfig {
	if !IsFenced(&c) {
		limits := fmt.Sprintf("%d,%d,%d", c.MaxMsgs, c.MaxBytes, c.MaxMsgSize)
		if c.MaxMsgsPer > 0 { // a bucket's
			limits += fmt.Sprintf(",%d", c.MaxMsgsPer)
		}
		c = metadata.With(c, metadata.FencedKey, limits)
	}
	c.Subjects = []string{FencePrefix(id, secret) + ">"}
	c.SubjectTransform = fenceTransform(id, secret)
	c.MaxMsgs, c.MaxBytes, c.MaxMsgSize, c.MaxMsgsPer = jsapi.Unlimited, jsapi.Unlimited, jsapi.Unlimited, jsapi.Unlimited
	return c
}

// Unfence is c with the limits it had before, and still without topics if
// it is fenced.
func Unfence(c server.StreamConfig) server.StreamConfig {
	if !IsFenced(&c) {
		return c
	}
	// Limits that can't be read are ones that OpenOrigin sets again.
	_, _ = fmt.Sscanf(c.Metadata[metadata.FencedKey], "%d,%d,%d,%d", &c.MaxMsgs, &c.MaxBytes, &c.MaxMsgSize, &c.MaxMsgsPer)
	c.SubjectTransform = nil
	c.Metadata = maps.Clone(c.Metadata)
	delete(c.Metadata, metadata.FencedKey)
	return c
}

// ingestTransform stores what comes in at an ingest prefix under the subject
// behind it.
func ingestTransform(ingest string) *server.SubjectTransformConfig {
	return &server.SubjectTransformConfig{Source: ingest + ">", Destination: ">"}
}

// Each copy of a stream stores an entry under the subject that its own configuration
// gives when the entry comes to it, which may be long after the leader has acknowledged
// it: after a kill, a broker reads the last ones again with the newest configuration.
// So copies agree on subjects only where the transform is the same in front of a fence
// and behind it, and whatever the number of queues.

// anyWay stores a numbered queue's entries under their own subjects, whether producers
// have written them (GEOMQ.Q.<token>.<queue>.<entrance>.) or an Appender (FencePrefix): both
// put six tokens in front, and nothing comes without.
const anyWay = "*.*.*.*.*.*.>"

// FencePrefix stands in front of an entry's subject on its way into an origin behind
// its fence.
func FencePrefix(id geo.CommitLog, secret []byte) string {
	prefix := IngestPrefix(id, secret)
	if id.Queue != geo.SoleQueue {
		prefix += "fenced."
	}
	return prefix
}

func fenceTransform(id geo.CommitLog, secret []byte) *server.SubjectTransformConfig {
	if id.Queue != geo.SoleQueue {
		return &server.SubjectTransformConfig{Source: anyWay, Destination: ">"}
	}
	return ingestTransform(FencePrefix(id, secret))
}

// OriginTransform is that of an origin which producers write. What they send to a sole
// queue is stored as it comes; one with several copies may have to store what came in
// behind a fence.
func OriginTransform(id geo.CommitLog, replicas int, secret []byte) *server.SubjectTransformConfig {
	if id.Queue == geo.SoleQueue && replicas <= 1 {
		return nil
	}
	return fenceTransform(id, secret)
}

// leavesSubjects tells whether entries that come in by topics are stored under their own
// subjects.
func leavesSubjects(t *server.SubjectTransformConfig) bool {
	ours := t.Source == anyWay
	for _, start := range []string{IngestStart, gate.QueueSubject, gate.RoutedSubject} {
		ours = ours || strings.HasPrefix(t.Source, start)
	}
	return ours && t.Destination == ">"
}
