package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
)

// addressPicker chooses the address for each connection of a reader or a group member. It skips
// addresses that accepted a connection but failed to serve it, until every address has failed or
// one has served. It is not safe for concurrent use.
type addressPicker struct {
	current string   // the address of the last connection until it has served, otherwise empty
	failed  []string // addresses to skip
	errs    []error  // why they failed
}

// connect connects to the first address of url that has not failed and that answers.
func (p *addressPicker) connect(ctx context.Context, url, name string, options []nats.Option) (nc *nats.Conn, err error) {
	nc, p.current, err = connectAny(ctx, strings.Join(p.remaining(url), ","), name, options)
	return nc, err
}

func (p *addressPicker) remaining(url string) []string {
	return slices.DeleteFunc(addresses(url), func(address string) bool { return slices.Contains(p.failed, address) })
}

// served records that the last connection works, which restores the configured order.
func (p *addressPicker) served() { *p = addressPicker{} }

// fail records why a session ended. It returns nil if another address is worth trying. Otherwise
// it starts over and returns the error for a caller that gives up.
func (p *addressPicker) fail(url string, err error) error {
	if errors.Is(err, ErrDenied) || errors.Is(err, ErrNoGroup) || errors.Is(err, ErrCreateGroup) { // a definite answer
		p.served()
		return err
	}
	if p.current != "" {
		p.failed = append(p.failed, p.current)
		p.errs = append(p.errs, fmt.Errorf("%w at %s: %w", ErrUnreachable, redactURL(p.current), err))
		if len(p.remaining(url)) > 0 {
			return nil
		}
		err = nil
	}
	defer p.served()
	return errors.Join(append(p.errs, err)...)
}
