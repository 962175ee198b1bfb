package gate

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/datafolder"
	"geomq/broker/keyed"
	"geomq/broker/members"
	"geomq/broker/wire"
	"geomq/geo"
)

// ShutSubject is where publishes to a shut topic lead: nobody may listen there,
// so that a client learns at once that nothing took its message. It lies outside
// of "geomq.": permissions are checked behind a mapping, and a client is to be
// told "no responders", not that it did something forbidden.
const ShutSubject = "GEOMQ.SHUT."

// Config says what a Gate stands before.
type Config struct {
	// Name is the broker's, Cluster that of its region.
	Name, Cluster string
	Server        func() *server.Server // the one that runs now
	// Shut are topics that clients can't publish to from the start on.
	Shut []geo.Topic
	// Protected are the consumer names that are protected from the start; see Gate.Protect.
	Protected []string
	// SystemAccount names the account through which all JetStream requests pass.
	SystemAccount string
	// Permit is asked before clients are let in; nil: they may.
	Permit func() error
	// Token makes a subject unknowable.
	Token func(purpose string) string
	// Members is where members of groups wait; nil in a cluster.
	Members *members.Waiting
	// Wire is how to connect to the server, Closed tells whether none will run any more.
	Wire   func() wire.Config
	Closed func() bool
	Log    *slog.Logger
}

// Gate keeps clients out of logs, or leads them there.
type Gate struct {
	cfg Config

	mu      sync.Mutex              // guards what follows, and orders its changes
	shut    map[geo.Topic]bool      // what clients can't publish to
	spread  map[geo.Topic][]Mapping // how topics of logs with several queues lead there
	routers []*keyed.Router         // who lead messages to their queues by a header
	// protected are the names of group consumers.
	protected map[string]bool
	// virtual are the names of virtual streams.
	virtual map[string]bool
	// withheld are the streams that clients can't read here, withheldWhy says why.
	withheld    []string
	withheldWhy atomic.Pointer[string]
}

// New makes a Gate, which Install brings to a server.
func New(cfg Config) *Gate {
	g := &Gate{cfg: cfg, shut: map[geo.Topic]bool{}, spread: map[geo.Topic][]Mapping{}, protected: map[string]bool{}, virtual: map[string]bool{}}
	for _, name := range cfg.Protected {
		g.protected[name] = true
	}
	for _, topic := range cfg.Shut {
		g.shut[topic] = true
	}
	return g
}

// Shut keeps clients' publishes to topics from reaching their logs: they are
// answered with "no responders" and stored nowhere, while everything that is
// stored can still be read. It counts for connections that exist already, and
// for messages that the server has not looked at yet; what was let in before may
// still be stored (CommitLog.Fence waits for that). Every broker of a cluster
// shuts for the clients that are connected to it.
//
// What JetStream itself publishes, for a client that names a topic as the reply
// of a request to it, passes the gate; a fence is closed to that too.
func (g *Gate) Shut(topics []geo.Topic) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, topic := range topics {
		if err := shut(g.cfg.Server(), topic); err != nil {
			return err
		}
		if app, err := g.cfg.Server().LookupAccount(datafolder.AppAccount); err == nil {
			g.removeMappings(app, g.spread[topic], []Mapping{{Source: string(topic)}})
		}
		delete(g.spread, topic)
		g.shut[topic] = true
	}
	return nil
}

// Admit lets clients publish to topics again. Topics that aren't shut stay as
// they are. Those of logs with several queues are opened by Spread; a log that had
// several has one from here on. The error is Config.Permit's.
func (g *Gate) Admit(topics []geo.Topic) error {
	defer g.dismiss(func(r *keyed.Router) bool { return slices.Contains(topics, r.Topic) })
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.permit(); err != nil {
		return err
	}
	app, err := g.cfg.Server().LookupAccount(datafolder.AppAccount)
	for _, topic := range topics {
		if err == nil {
			g.removeMappings(app, append(g.spread[topic], Mapping{Source: string(topic)}), nil)
		}
		delete(g.shut, topic)
		delete(g.spread, topic)
	}
	return nil
}

// permit needs mu: a Shut comes before it, or after clients were let in.
func (g *Gate) permit() error {
	if g.cfg.Permit == nil {
		return nil
	}
	return g.cfg.Permit()
}

// Install brings the gate as it stands to s, a server that is about to start, once use has made it
// the one that runs: there is no moment at which a client gets through, nor one at which
// a Shut is brought to the server before only.
func (g *Gate) Install(s *server.Server, use func()) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	use()
	for topic := range g.shut {
		if err := shut(s, topic); err != nil {
			return err
		}
	}
	for _, lead := range g.spread {
		if err := addMappings(s, lead); err != nil {
			return err
		}
	}
	for name := range g.protected {
		if err := g.protect(s, name); err != nil {
			return err
		}
	}
	for name := range g.virtual {
		if err := g.intercept(s, name); err != nil {
			return err
		}
	}
	if g.waits() {
		if err := g.leadMembers(s); err != nil {
			return err
		}
	}
	app, err := s.LookupAccount(datafolder.AppAccount)
	if err != nil {
		return err
	}
	return g.withhold(app)
}

// Close ends what leads messages to their queues, once Config.Closed.
func (g *Gate) Close() { g.dismiss(func(*keyed.Router) bool { return true }) }

func shut(s *server.Server, topic geo.Topic) error {
	app, err := s.LookupAccount(datafolder.AppAccount)
	if err != nil {
		return fmt.Errorf("shut %s: %w", topic, err)
	}
	if err := app.AddMapping(string(topic), ShutDestination(topic)); err != nil {
		return fmt.Errorf("shut %s: %w", topic, err)
	}
	return nil
}

// ShutDestination is where publishes to a shut topic lead. It drops the topic's tokens, as far as the server allows: where a
// source ends in ">", its destination must too.
func ShutDestination(topic geo.Topic) string {
	if strings.HasSuffix(string(topic), ".>") {
		return ShutSubject + ">"
	}
	return ShutSubject + "x"
}
