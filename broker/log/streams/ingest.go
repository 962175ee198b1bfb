package streams

import (
	"crypto/rand"
	"encoding/hex"
	"reflect"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/geo"
)

// A replica is written at a subject that only geomq knows. On a standalone broker, an Appender also moves the stream to
// a new, unique subject, and starts once everything sent to the previous one is stored or lost. Neither an earlier
// Appender's entries in flight nor another holder of the secret can then write between its entries.

// nonceBytes is the random part of an Appender's token. The rest is derived from it and the secret, so that the subject
// can still be verified.
const nonceBytes = 4

// OwnIngest returns a unique ingest prefix for one Appender.
func OwnIngest(id geo.CommitLog, secret []byte) string {
	nonce := make([]byte, nonceBytes)
	rand.Read(nonce) // never fails
	return ingestOf(id, ownToken(id, secret, hex.EncodeToString(nonce)))
}

func ownToken(id geo.CommitLog, secret []byte, nonce string) string {
	mac := access.Derive(secret, "ingest of "+id.Stream()+" by "+nonce)
	return nonce + mac[:32-2*nonceBytes]
}

// ReplicaTransform returns a transform that strips any ingest prefix of a replica. It matches every token, because
// messages queued in the server during a takeover are stored with the new transform.
func ReplicaTransform(id geo.CommitLog) *server.SubjectTransformConfig {
	return ingestTransform(ingestOf(id, "*"))
}

// IsOwnIngest reports whether a replica's subject was created by OwnIngest.
func IsOwnIngest(id geo.CommitLog, secret []byte, c *server.StreamConfig) bool {
	if len(c.Subjects) != 1 {
		return false
	}
	token, _, _ := strings.Cut(strings.TrimPrefix(c.Subjects[0], IngestStart), ".")
	if len(token) != 32 {
		return false
	}
	prefix := ingestOf(id, ownToken(id, secret, token[:2*nonceBytes]))
	return c.Subjects[0] == prefix+">"
}

// IngestPrefix returns the default ingest prefix of a replica. For a fenced origin see FencePrefix.
func IngestPrefix(id geo.CommitLog, secret []byte) string {
	return ingestOf(id, access.Token(secret, id.Stream()))
}

// IngestStart is the common prefix of all subjects at which Appenders write.
const IngestStart = "geomq.r."

func ingestOf(id geo.CommitLog, token string) string {
	return IngestStart + token + "." + string(id.Origin) + "." + id.Queue.Label() + "."
}

// withOwnIngest returns have normalized for comparison, and the configuration to apply. An Appender's own subject is
// kept, unless the server has joined a cluster, where such subjects are not used.
func withOwnIngest(have, want *server.StreamConfig, secret []byte, clustered bool) (normalized, wanted server.StreamConfig) {
	normalized, wanted = *have, *want
	id, err := geo.ParseCommitLog(want.Name)
	if err != nil {
		return normalized, wanted
	}
	if slices.Equal(have.Subjects, want.Subjects) && reflect.DeepEqual(have.SubjectTransform, ingestTransform(IngestPrefix(id, secret))) {
		normalized.SubjectTransform = want.SubjectTransform // the transform of older versions; TakeOver replaces it
	}
	if !IsOwnIngest(id, secret, have) {
		return normalized, wanted
	}
	normalized.Subjects = want.Subjects
	if !clustered {
		wanted.Subjects = have.Subjects
	}
	return normalized, wanted
}
