package virtual

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo/schedule"
	"geomq/internal/sys"
)

// streamNames knows which names and subjects belong to virtual streams, and which of the names are shadowed by clients' streams.
type streamNames struct {
	api     *jsapi.Client
	broker  Broker
	catalog Catalog
	log     *slog.Logger

	mu      sync.Mutex         // guards shadows
	shadows map[shadowKey]bool // the latest results of shadowed
}

type shadowKey struct{ account, name string }

// stream returns the virtual stream of that name.
func (n *streamNames) stream(name string) (Stream, bool) {
	for _, stream := range n.catalog.Streams() {
		if stream.Name == name {
			return stream, true
		}
	}
	return Stream{}, false
}

func (n *streamNames) served(name string) (Stream, bool) {
	stream, ok := n.stream(name)
	shadowed, _ := n.lastShadowed(datadir.AppAccount, name)
	return stream, ok && !shadowed
}

// shadowed reports whether the account, or the logs' account, has a real stream of that name, which takes precedence. Such
// a stream is older than the virtual one: while the name is virtual, no stream can be created with it.
func (n *streamNames) shadowed(ctx context.Context, account, name string) (bool, error) {
	api := n.api
	if account != datadir.AppAccount {
		if shadowed, err := n.shadowed(ctx, datadir.AppAccount, name); shadowed || err != nil {
			return shadowed, err
		}
		api = api.In(account)
	}
	if shadowed, known := n.lastShadowed(account, name); known && !shadowed {
		return false, nil
	}
	exists, err := api.Exists(ctx, name)
	if err != nil {
		return false, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if exists && !n.shadows[shadowKey{account, name}] {
		n.log.Warn("a client's stream has the name of a log or alias, so clients in its account reach that stream instead of the log; "+
			"rename one of them", "stream", name, "account", account)
	}
	n.shadows[shadowKey{account, name}] = exists
	return exists, nil
}

func (n *streamNames) lastShadowed(account, name string) (shadowed, known bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	shadowed, known = n.shadows[shadowKey{account, name}]
	return shadowed, known
}

// streamsOf returns the virtual streams that a caller can use.
func (n *streamNames) streamsOf(ctx context.Context, c *Caller) (streams []Stream, err error) {
	for _, stream := range n.catalog.Streams() {
		if !c.reads(stream.Log) {
			continue
		}
		shadowed, err := n.shadowed(ctx, c.Account, stream.Name)
		if err != nil {
			return nil, err
		}
		if !shadowed {
			streams = append(streams, stream)
		}
	}
	return streams, nil
}

// watch keeps track of shadowed names, and of the streams that teams can consume, until ctx is cancelled.
func (n *streamNames) watch(ctx context.Context) {
	exposed := map[string][]string{}
	backoff := sys.Backoff{Min: redialInterval, Max: idleInterval}
	for {
		current := map[string]bool{}
		for _, stream := range n.catalog.Streams() {
			current[stream.Name] = true
		}
		n.mu.Lock()
		maps.DeleteFunc(n.shadows, func(key shadowKey, _ bool) bool { return !current[key.name] })
		n.mu.Unlock()
		_, failed := n.streamsOf(ctx, &Caller{Account: datadir.AppAccount})
		wanted := map[string][]string{}
		for _, c := range n.broker.Teams() {
			streams, err := n.streamsOf(ctx, &c)
			if err != nil {
				failed = err
				wanted[c.Team.Name] = exposed[c.Team.Name]
			}
			for _, stream := range streams {
				wanted[c.Team.Name] = append(wanted[c.Team.Name], stream.Name)
			}
		}
		if !maps.EqualFunc(wanted, exposed, slices.Equal) {
			if err := n.broker.Expose(wanted); err != nil {
				failed = err
			} else {
				exposed = wanted
			}
		}
		sys.Task{Name: "update the log names that clients can use"}.Report(ctx, failed)
		if !sys.Sleep(ctx, backoff.Next()) {
			return
		}
	}
}

// teamInboxes begins the subjects that lead into the accounts of teams.
const teamInboxes = "geomq.to."

// checkInbox returns an error if messages may not be delivered to a subject.
func (n *streamNames) checkInbox(subject string) error {
	internal := len(subject) > 5 && strings.EqualFold(subject[:6], "geomq.") && !strings.HasPrefix(subject, teamInboxes)
	reserved := internal || strings.HasPrefix(subject, "$")
	if subject == "" || reserved {
		return refused("messages cannot be delivered to the subject %q; choose another one", subject)
	}
	for _, stream := range n.catalog.Streams() {
		if stream.Topics.Matches(strings.TrimPrefix(subject, schedule.Before)) {
			cycle := refused("messages delivered to %s would be stored in %s again; choose another subject", subject, stream.Log)
			cycle.ErrCode = uint16(server.JSConsumerDeliverCycleErr)
			return cycle
		}
	}
	return nil
}
