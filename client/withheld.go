package client

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// withheld returns the API error if err means that the broker refuses to serve a log, as a slave does. Otherwise it
// returns nil.
func withheld(err error) *jetstream.APIError {
	if api := (*jetstream.APIError)(nil); errors.As(err, &api) && api.Code == http.StatusForbidden {
		return api
	}
	return nil
}

// rotateAddress makes the next session start at the next address, after a broker has refused to serve the log. final is
// true if all addresses have refused. A reader that has already received messages keeps waiting instead: its broker was
// the master, and the next master may not be elected yet.
func (f *follower) rotateAddress(why *jetstream.APIError) (final bool, err error) {
	first, others, several := strings.Cut(f.cfg.URL, ",")
	if several {
		f.cfg.URL = others + "," + first
	}
	if f.served.Swap(false) {
		f.refusals, f.waits = 0, true
	}
	f.refusals++
	err = fmt.Errorf("%w: %s: %s", ErrWithheld, first, why.Description)
	if f.refusals != strings.Count(f.cfg.URL, ",")+1 {
		return false, err
	}
	if f.waits {
		f.cfg.Logger.Warn("waiting for a broker that serves the log", "log", f.cfg.Log, "error", err)
	}
	return !f.waits, err
}
