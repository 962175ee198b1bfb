package jsapi

import (
	"crypto/rand"
	"strings"
)

const (
	// Prefix stands in front of JetStream's endpoints for clients.
	Prefix = "$JS.API."
	// RawPrefix does so for the agent, past what is mapped for clients.
	RawPrefix = "geomq.raw."
	// NextEndpoint stands in front of the stream and the consumer that a request for entries names.
	NextEndpoint = "CONSUMER.MSG.NEXT."
	// InboxPrefix is where replies to the agent go: a client could listen to
	// the usual one.
	InboxPrefix = "geomq.inbox"
)

// EndpointSubject is where the agent asks JetStream: past what is mapped for clients.
func EndpointSubject(endpoint string) string { return RawPrefix + endpoint }

// NewInbox is a subject for replies that no client can know or listen to.
func NewInbox() string { return InboxPrefix + "." + rand.Text() }

// Judged are the endpoints of JetStream's API, behind "$JS.API.", at which geomq answers clients itself:
// those that change a stream or the cluster, and those that name the subjects which a stream takes.
var Judged = []string{
	"STREAM.CREATE.>", "STREAM.UPDATE.>", "STREAM.DELETE.>", "STREAM.PURGE.>",
	"STREAM.MSG.DELETE.>", "STREAM.SNAPSHOT.>", "STREAM.RESTORE.>",
	"STREAM.PEER.>", "STREAM.LEADER.>", "STREAM.CANCEL_MOVE.>",
	"CONSUMER.LEADER.>", "CONSUMER.PEER.>",
	"CONSUMER.PAUSE.>",
	"META.>", "SERVER.>", "ACCOUNT.>",
	"STREAM.INFO.>", "STREAM.LIST", "STREAM.NAMES",
}

// IsJudged tells whether an endpoint is one of Judged.
func IsJudged(endpoint string) bool {
	for _, pattern := range Judged {
		if strings.HasPrefix(endpoint, strings.TrimSuffix(pattern, ">")) {
			return true
		}
	}
	return false
}
