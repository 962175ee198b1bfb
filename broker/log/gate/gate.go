package gate

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/wire"
	"geomq/geo"
)

// BlockedSubject is the prefix to which blocked topics are mapped. It has no subscribers, so clients get "no responders"
// immediately. It is outside "geomq." because permissions are checked after mapping, and clients should not get a
// permission error.
const BlockedSubject = "GEOMQ.SHUT."

// Config configures a Gate.
type Config struct {
	// Background is the parent context of the routers, through which they report lasting failures.
	Background context.Context
	// Name is the broker's name, and Cluster its region's.
	Name, Cluster string
	Server        func() *server.Server // returns the running server
	// Shut lists the topics that are blocked from the start.
	Shut []geo.Topic
	// HeldReads lists the streams whose readers are held from the start; see Gate.HoldReads.
	HeldReads []string
	// Protected are the consumer names that are protected from the start; see Gate.Protect.
	Protected []string
	// SystemAccount names the account through which all JetStream requests pass.
	SystemAccount string
	// Permit, if not nil, is called before clients are admitted.
	Permit func() error
	// Token returns a secret subject token for a purpose.
	Token     func(purpose string) string
	Clustered bool
	// Wire returns the connection settings for the server. Closed reports whether it has stopped permanently.
	Wire   func() wire.Config
	Closed func() bool
	Log    *slog.Logger
}

// Gate blocks client publishes or routes them to queues.
type Gate struct {
	cfg        Config
	protected  sync.Map // has the names of group consumers as its keys
	admissions Admissions
	routes     atomic.Pointer[Routes] // nil after a change; stored under mu

	mu      sync.Mutex              // guards the fields below and serializes changes
	blocked map[geo.Topic]bool      // blocked topics
	spread  map[geo.Topic][]Mapping // mappings for the topics of logs with several queues
	logs    map[geo.Topic]*Route    // the topics that Spread has opened, even if they are blocked now
	// suspended counts the calls of Suspend for each topic. Its mapping then blocks it, whatever spread says.
	suspended map[geo.Topic]int
	routers   []*keyRouter // route messages to queues by a header
	// withheld are the streams that clients may not read, and withheldWhy the reason.
	withheld    []string
	withheldWhy atomic.Pointer[string]
	// heldReads are the streams that clients cannot read yet.
	heldReads map[string]bool
}

// New returns a Gate. Use Install to apply it to a server.
func New(cfg Config) *Gate {
	g := &Gate{cfg: cfg, blocked: map[geo.Topic]bool{}, spread: map[geo.Topic][]Mapping{}}
	for _, name := range cfg.Protected {
		g.Protect(name)
	}
	g.logs = map[geo.Topic]*Route{}
	g.suspended = map[geo.Topic]int{}
	g.heldReads = map[string]bool{}
	for _, stream := range cfg.HeldReads {
		g.heldReads[stream] = true
	}
	for _, topic := range cfg.Shut {
		g.blocked[topic] = true
	}
	return g
}

// Block blocks client publishes to topics. They get a "no responders" error and are not stored, while reads continue. It
// applies to existing connections and to messages that the server has not processed yet. Messages that were already
// accepted may still be stored; CommitLog.Fence waits for those. In a cluster, each broker blocks only its own clients.
//
// If a client uses a topic as the reply subject of a JetStream request, the response bypasses the gate. A fence blocks
// that too.
func (g *Gate) Block(topics []geo.Topic) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.routes.Store(nil)
	for _, topic := range topics {
		if err := shut(g.cfg.Server(), topic); err != nil {
			return err
		}
		if app, err := g.cfg.Server().LookupAccount(datadir.AppAccount); err == nil {
			g.removeMappings(app, g.spread[topic], []Mapping{{Source: string(topic)}})
		}
		delete(g.spread, topic)
		g.blocked[topic] = true
	}
	return nil
}

// Admit unblocks publishes to topics. Topics that are not blocked are unaffected. Use Spread for a log; after Admit, it
// has one queue and takes no batches. The error is that of Config.Permit.
func (g *Gate) Admit(topics []geo.Topic) error { return g.admit(topics, nil) }

// admit removes the mappings of topics. route is nil unless they are those of a log.
func (g *Gate) admit(topics []geo.Topic, route *Route) error {
	defer g.closeRouters(func(r *keyRouter) bool { return slices.Contains(topics, r.Topic) })
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.permit(); err != nil {
		return err
	}
	g.routes.Store(nil)
	app, err := g.cfg.Server().LookupAccount(datadir.AppAccount)
	for _, topic := range topics {
		if err == nil && g.suspended[topic] == 0 {
			g.removeMappings(app, append(g.spread[topic], Mapping{Source: string(topic)}), nil)
		}
		delete(g.blocked, topic)
		delete(g.spread, topic)
		delete(g.logs, topic)
		if route != nil {
			g.logs[topic] = route
		}
	}
	return nil
}

// permit calls Config.Permit. The caller must hold g.mu, so that no Shut runs between the check and the admission.
func (g *Gate) permit() error {
	if g.cfg.Permit == nil {
		return nil
	}
	return g.cfg.Permit()
}

// Install calls use to make s the current server, and applies the gate's state to s before it starts. Both happen under
// one lock, so that no client slips through and no Shut reaches only the previous server.
func (g *Gate) Install(s *server.Server, use func()) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	use()
	for topic := range g.blocked {
		if err := shut(s, topic); err != nil {
			return err
		}
	}
	for _, lead := range g.spread {
		if err := addMappings(s, lead); err != nil {
			return err
		}
	}
	for topic := range g.suspended {
		if err := g.setOpen(s, topic, false); err != nil {
			return err
		}
	}
	if err := g.redirectConsumerAPI(s); err != nil {
		return err
	}
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	return g.withhold(app)
}

// Close stops the routers. Config.Closed must already return true.
func (g *Gate) Close() { g.closeRouters(func(*keyRouter) bool { return true }) }

func shut(s *server.Server, topic geo.Topic) error {
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return fmt.Errorf("block publishes to %s: %w", topic, err)
	}
	if err := app.AddMapping(string(topic), BlockedDestination(topic)); err != nil {
		return fmt.Errorf("block publishes to %s: %w", topic, err)
	}
	return nil
}

// BlockedDestination returns the mapping destination for a blocked topic. It drops the topic's tokens as far as the server
// allows: if a source ends in ">", its destination must too.
func BlockedDestination(topic geo.Topic) string {
	if strings.HasSuffix(string(topic), ".>") {
		return BlockedSubject + ">"
	}
	return BlockedSubject + "x"
}
