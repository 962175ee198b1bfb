package jsapi

import (
	"crypto/rand"
	"strings"
)

const (
	// Prefix is the JetStream API prefix for clients.
	Prefix = "$JS.API."
	// RawPrefix is the API prefix for the agent, which bypasses the mappings for clients.
	RawPrefix = "geomq.raw."
	// NextEndpoint precedes the stream and consumer names in a pull request.
	NextEndpoint = "CONSUMER.MSG.NEXT."
	// InboxPrefix is the agent's inbox prefix. Clients could subscribe to the default one.
	InboxPrefix = "geomq.inbox"
)

// EndpointSubject returns the subject at which the agent calls an endpoint.
func EndpointSubject(endpoint string) string { return RawPrefix + endpoint }

// NewInbox returns a reply subject that clients can neither guess nor subscribe to.
func NewInbox() string { return InboxPrefix + "." + rand.Text() }

// Intercepted lists the JetStream API endpoints, without Prefix, at which geomq serves clients itself: those that
// change a stream or the cluster, and those that reveal a stream's subjects.
var Intercepted = []string{
	"STREAM.CREATE.>", "STREAM.UPDATE.>", "STREAM.DELETE.>", "STREAM.PURGE.>",
	"STREAM.MSG.DELETE.>", "STREAM.SNAPSHOT.>", "STREAM.RESTORE.>",
	"STREAM.PEER.>", "STREAM.LEADER.>", "STREAM.CANCEL_MOVE.>",
	"CONSUMER.LEADER.>", "CONSUMER.PEER.>",
	"CONSUMER.PAUSE.>",
	"META.>", "SERVER.>", "ACCOUNT.>",
	"STREAM.INFO.>", "STREAM.LIST", "STREAM.NAMES",
}

// IsIntercepted reports whether endpoint matches Intercepted.
func IsIntercepted(endpoint string) bool {
	for _, pattern := range Intercepted {
		if strings.HasPrefix(endpoint, strings.TrimSuffix(pattern, ">")) {
			return true
		}
	}
	return false
}
