package streams

import (
	"fmt"
	"maps"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/gate"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// IsFenced reports whether a stream is fenced. A fenced stream captures only its ingest subject, like a replica. Its
// limits, which could discard entries while holes are made, are suspended and saved in its metadata.
func IsFenced(c *server.StreamConfig) bool { return c.Metadata[FencedKey] != "" }

// Fence returns the fenced form of c.
func Fence(c server.StreamConfig, id geo.CommitLog, secret []byte) server.StreamConfig {
	if !IsFenced(&c) {
		limits := fmt.Sprintf("%d,%d,%d", c.MaxMsgs, c.MaxBytes, c.MaxMsgSize)
		if c.MaxMsgsPer > 0 { // a bucket's log
			limits += fmt.Sprintf(",%d", c.MaxMsgsPer)
		}
		c = WithMetadata(c, FencedKey, limits)
	}
	c.Subjects = []string{FencePrefix(id, secret) + ">"}
	c.SubjectTransform = fenceTransform(id, secret)
	c.MaxMsgs = jsapi.Unlimited
	c.MaxBytes = jsapi.Unlimited
	c.MaxMsgSize = jsapi.Unlimited
	c.MaxMsgsPer = jsapi.Unlimited
	return c
}

// Unfence returns c with its saved limits. It does not restore the topics.
func Unfence(c server.StreamConfig) server.StreamConfig {
	if !IsFenced(&c) {
		return c
	}
	// OpenOrigin resets any limits that cannot be parsed.
	_, _ = fmt.Sscanf(c.Metadata[FencedKey], "%d,%d,%d,%d", &c.MaxMsgs, &c.MaxBytes, &c.MaxMsgSize, &c.MaxMsgsPer)
	c.SubjectTransform = nil
	c.Metadata = maps.Clone(c.Metadata)
	delete(c.Metadata, FencedKey)
	return c
}

// ingestTransform returns a transform that strips an ingest prefix.
func ingestTransform(ingest string) *server.SubjectTransformConfig {
	return &server.SubjectTransformConfig{Source: ingest + ">", Destination: ">"}
}

// Each copy of a stream applies the subject transform that it has when it stores an entry. That may be long after the
// leader's ack: after a kill, a broker replays its last entries under the newest configuration. Copies therefore agree
// on subjects only if the transform is the same whether or not the stream is fenced, and for any number of queues.

// anyPrefix strips the prefix from a numbered queue's subjects. Producers (GEOMQ.Q.<token>.<queue>.<entrance>.) and
// Appenders (FencePrefix) both add six tokens, and there are no other writers.
const anyPrefix = "*.*.*.*.*.*.>"

// FencePrefix returns the ingest prefix of a fenced origin.
func FencePrefix(id geo.CommitLog, secret []byte) string {
	prefix := IngestPrefix(id, secret)
	if id.Queue != geo.SoleQueue {
		prefix += "fenced."
	}
	return prefix
}

func fenceTransform(id geo.CommitLog, secret []byte) *server.SubjectTransformConfig {
	if id.Queue != geo.SoleQueue {
		return &server.SubjectTransformConfig{Source: anyPrefix, Destination: ">"}
	}
	return ingestTransform(FencePrefix(id, secret))
}

// OriginTransform returns the subject transform of an unfenced origin. A single-queue log needs one only if it is
// replicated, because a copy may still have to store entries that arrived while it was fenced.
func OriginTransform(id geo.CommitLog, replicas int, secret []byte) *server.SubjectTransformConfig {
	if id.Queue == geo.SoleQueue && replicas <= 1 {
		return nil
	}
	return fenceTransform(id, secret)
}

// preservesSubjects reports whether t stores producers' messages under their original subjects.
func preservesSubjects(t *server.SubjectTransformConfig) bool {
	ours := t.Source == anyPrefix
	for _, start := range []string{IngestStart, gate.QueueSubject, gate.RoutedSubject} {
		ours = ours || strings.HasPrefix(t.Source, start)
	}
	return ours && t.Destination == ">"
}
