package virtual

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/partapi"
	"geomq/broker/server/jsapi"
)

// errStarting is returned until the node knows its logs.
var errStarting = errors.New("the node is starting")

func refused(format string, args ...any) *server.ApiError {
	return &server.ApiError{Code: 400, ErrCode: jsapi.CodeRefused, Description: fmt.Sprintf(format, args...)}
}

func forbidden(format string, args ...any) *server.ApiError {
	return &server.ApiError{Code: 403, ErrCode: jsapi.CodeRefused, Description: fmt.Sprintf(format, args...)}
}

// apiError converts err for a client. Any error that is not a JetStream error is reported as temporary.
func apiError(stream string, err error) *server.ApiError { return partapi.APIError(stream, err) }

// isUnavailable reports whether err is reported to clients as temporary.
func isUnavailable(err error) bool { return apiError("", err).Code >= http.StatusInternalServerError }

// isAbsent reports whether err says that a consumer, or its stream, does not exist.
func isAbsent(err error) bool {
	return jsapi.HasCode(err, jsapi.CodeConsumerNotFound) || jsapi.HasCode(err, jsapi.CodeStreamNotFound)
}

// Refusal returns the error by which a Catalog refuses a request permanently.
func Refusal(reason error) error {
	return refused("%s", reason)
}
