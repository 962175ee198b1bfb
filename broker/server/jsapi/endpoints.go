package jsapi

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/rpc"
	"geomq/geo"
)

const (
	// Prefix is the JetStream API prefix for clients.
	Prefix = "$JS.API."
	// RawPrefix is the API prefix for the agent, which bypasses the mappings for clients.
	RawPrefix = "geomq.raw."
	// NextEndpoint precedes the stream and consumer names in a pull request.
	NextEndpoint = "CONSUMER.MSG.NEXT."
	// AccountInfoEndpoint reports an account's usage and limits.
	AccountInfoEndpoint = "INFO"
	// GetEndpoint precedes the stream name in a request for one message.
	GetEndpoint = "STREAM.MSG.GET."
	// DirectGetEndpoint precedes the stream name in a direct get.
	DirectGetEndpoint = "DIRECT.GET."
	// InboxPrefix is the agent's inbox prefix.
	InboxPrefix = rpc.InboxPrefix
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

// ConsumerEndpoints lists the endpoints at which the client's own broker answers for logs and their parts. It forwards the requests
// about other streams to JetStream.
var ConsumerEndpoints = []string{
	"CONSUMER.CREATE.>", "CONSUMER.DURABLE.CREATE.>", "CONSUMER.INFO.>", "CONSUMER.DELETE.>", "CONSUMER.LIST.>", "CONSUMER.NAMES.>",
	"CONSUMER.UNPIN.>", GetEndpoint + ">", AccountInfoEndpoint,
}

func isConsumerEndpoint(endpoint string) bool {
	return slices.ContainsFunc(ConsumerEndpoints, func(pattern string) bool { return geo.Topic(pattern).Matches(endpoint) })
}

// VirtualReset replaces the verb CONSUMER.RESET in a client's request, so that only geomq can answer it. Clients may not publish with
// that verb, and their permissions are checked after the mapping.
const VirtualReset = "CONSUMER.REWIND"

// IsIntercepted reports whether endpoint matches Intercepted.
func IsIntercepted(endpoint string) bool {
	for _, pattern := range Intercepted {
		if strings.HasPrefix(endpoint, strings.TrimSuffix(pattern, ">")) {
			return true
		}
	}
	return false
}

// Decode parses the body of a request, which may be empty. Like JetStream, it refuses unknown fields.
func Decode(body []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	for {
		err := decoder.Decode(into)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return server.NewJSInvalidJSONError(err)
		}
	}
}
