package admin

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"geomq/geo"
)

// TakeOrder has the log of Region's producers take over a stream of another NATS server: the same
// messages at the same offsets. The log follows the stream, closed to producers, until an order says
// CutOver. It is carried out in Region.
type TakeOrder struct {
	Log    geo.LogName `json:"log"`
	Region geo.Region  `json:"region"`
	// From is the other server, by one or more URLs parted by commas, and Stream its stream. They may
	// be left out of an order about what has begun.
	From   string  `json:"from,omitempty"`
	Stream string  `json:"stream,omitempty"`
	Access *Access `json:"access,omitempty"`
	// CutOver takes the stream's subjects from it, reads it to its end and opens the log.
	CutOver bool `json:"cut_over,omitempty"`
	// Lost, with CutOver, opens the log with what it has: the other server is gone for good.
	Lost bool `json:"lost,omitempty"`
	// Abort gives up before the log is open, and leaves the stream to its clients.
	Abort  bool   `json:"abort,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Access is how a node gets into a server of somebody else's. A node keeps it in memory alone, and
// shows it to nobody.
type Access struct {
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
	Token    string `json:"token,omitempty"`
	// Credentials is what a .creds file holds; CA, Certificate and Key are PEM.
	Credentials string `json:"credentials,omitempty"`
	CA          string `json:"ca,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	Key         string `json:"key,omitempty"`
}

// Taking is how far a log is with a stream that it takes over.
type Taking struct {
	// From is e.g. "stream SALES of nats://old:4222", Behind how many of its messages the log had
	// yet to take when the node heard of it last.
	From   string `json:"from"`
	Behind uint64 `json:"behind"`
	// Problem is why it goes no further, and what to do; empty while it does.
	Problem string `json:"problem,omitempty"`
}

// Verb implements Order.
func (TakeOrder) Verb() string { return "log take" }

// Dry implements Order.
func (o TakeOrder) Dry() bool { return o.DryRun }

// In implements Order: the region named.
func (o TakeOrder) In() (geo.Region, error) {
	var err error
	switch {
	case o.CutOver && o.Abort:
		err = fmt.Errorf("%w: cut over or abort, not both", ErrBadRequest)
	case o.Lost && !o.CutOver:
		err = fmt.Errorf("%w: that the other server is lost counts for a cut-over", ErrBadRequest)
	case o.From == "" && !o.CutOver && !o.Abort:
		err = fmt.Errorf("%w: name the server that has the stream, e.g. nats://old:4222", ErrBadRequest)
	case strings.ContainsAny(o.Stream, " .*>/\\\t\r\n"):
		err = fmt.Errorf("%w: %q is no name of a stream", ErrBadRequest, o.Stream)
	}
	_, named := EvenOrder{Log: o.Log, Region: o.Region}.In()
	return o.Region, firstError(err, checkServers(o.From), named)
}

// checkServers refuses what is no list of NATS servers, and what would show a password to who looks
// at the log.
func checkServers(list string) error {
	if list == "" {
		return nil
	}
	for server := range strings.SplitSeq(list, ",") {
		u, err := url.Parse(server)
		switch {
		case err != nil || u.Host == "" || !slices.Contains([]string{"nats", "tls", "ws", "wss"}, u.Scheme):
			return fmt.Errorf("%w: a server is written like nats://old:4222", ErrBadRequest)
		case u.User != nil:
			return fmt.Errorf("%w: the address of a server is shown to others: give the user and the password apart from it", ErrBadRequest)
		}
	}
	return nil
}

// Taker is what an Operator also is whose node can take over streams of other servers.
type Taker interface {
	TakeLog(ctx context.Context, order TakeOrder, report Report) (Outcome, error)
}
