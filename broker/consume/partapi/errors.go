package partapi

import (
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
)

// errNoLeader means that the broker that was asked has no authoritative copy.
var errNoLeader = errors.New("no broker leads it with a quorum")

// APIError converts an error about a stream for a client. Any error that is not a JetStream error is reported as temporary.
func APIError(stream string, err error) *server.ApiError {
	if api, ok := errors.AsType[*server.ApiError](err); ok {
		return api
	}
	unavailable := *server.NewJSClusterNotAvailError()
	unavailable.Description = fmt.Sprintf("%s is temporarily unavailable: %v; retry", stream, err)
	return &unavailable
}
