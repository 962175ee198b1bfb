package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// call sends a raw JetStream API request, for features that the client library lacks.
func call(ctx context.Context, nc *nats.Conn, endpoint string, request, answer any) error {
	var body []byte
	if request != nil {
		var err error
		if body, err = json.Marshal(request); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	reply, err := nc.RequestWithContext(ctx, "$JS.API."+endpoint, body)
	if err != nil {
		return fmt.Errorf("%s: %w", endpoint, err)
	}
	var failed struct {
		Error *jetstream.APIError `json:"error"`
	}
	if err = json.Unmarshal(reply.Data, &failed); err == nil && failed.Error != nil {
		err = failed.Error
	}
	if err == nil && answer != nil {
		err = json.Unmarshal(reply.Data, answer)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", endpoint, err)
	}
	return nil
}

// refused reports whether err is a JetStream error with that code.
func refused(err error, code jetstream.ErrorCode) bool {
	var refusal *jetstream.APIError
	return errors.As(err, &refusal) && refusal.ErrorCode == code
}
