package virtual

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/consume/demand"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
)

const (
	// tickInterval is the period of maintenance while there are sessions or push consumers, and idleInterval otherwise.
	// Maintenance only reads this process's memory.
	tickInterval, idleInterval = 250 * time.Millisecond, time.Second
	redialInterval             = 50 * time.Millisecond
)

// Server serves the virtual streams at one broker. It passes each request to one of its components, and runs their maintenance.
type Server struct {
	cfg   Config
	locks *jsapi.Locks // by stored consumer name
	wake  sys.Signal   // requests maintenance now

	names      *streamNames
	peers      *peers
	sessions   *sessionTable
	returner   *returner
	relay      *relay
	ephemerals *ephemerals
	consumers  *consumerAPI
	streams    *streamAPI
	directGets *directGets

	acks atomic.Pointer[batchedAcks] // of the last server
}

// New returns a Server. It answers API requests at once, and delivers messages while Run is running.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, locks: new(jsapi.Locks), wake: sys.NewSignal()}
	s.names = &streamNames{api: cfg.API, broker: cfg.Broker, catalog: cfg.Catalog, log: cfg.Log, shadows: map[shadowKey]bool{}}
	s.peers = &peers{name: cfg.Name, id: brokerID(cfg.Name), api: cfg.API, catalog: cfg.Catalog}
	s.sessions = &sessionTable{wake: s.wake}
	reader := &partReader{api: cfg.API, broker: cfg.Broker, catalog: cfg.Catalog, consumers: cfg.Consumers, log: cfg.Log}
	reader.leaders = cfg.Parts
	reader.orders.byLog = map[geo.LogName]*logOrder{}

	resolver := &resolver{api: cfg.API, catalog: cfg.Catalog, peers: s.peers, reader: reader, sessions: s.sessions}
	s.returner = &returner{api: cfg.API, catalog: cfg.Catalog, consumers: cfg.Consumers}
	s.relay = &relay{
		api: cfg.API, broker: cfg.Broker, catalog: cfg.Catalog, cursors: cfg.Consumers.Cursors(), memory: cfg.Memory, maxPayload: cfg.MaxPayload,
		names: s.names, peers: s.peers, reader: reader, resolver: resolver, returner: s.returner, sessions: s.sessions,
	}

	groups := &durables{
		api: cfg.API, broker: cfg.Broker, catalog: cfg.Catalog, consumers: cfg.Consumers,
		locks: s.locks, peers: s.peers, reader: reader, sessions: s.sessions, wake: s.wake,
	}
	s.ephemerals = &ephemerals{
		api: cfg.API, catalog: cfg.Catalog, log: cfg.Log,
		locks: s.locks, peers: s.peers, reader: reader, relay: s.relay, sessions: s.sessions,
	}
	s.ephemerals.families.last = map[family]familyEntry{}

	s.consumers = &consumerAPI{
		api: cfg.API, catalog: cfg.Catalog, log: cfg.Log,
		ephemerals: s.ephemerals, groups: groups, locks: s.locks, names: s.names, peers: s.peers, reader: reader, resolver: resolver,
	}
	s.streams = &streamAPI{
		api: cfg.API, catalog: cfg.Catalog, maxPayload: cfg.MaxPayload,
		consumers: s.consumers, names: s.names, peers: s.peers, reader: reader, sessions: s.sessions,
	}
	s.directGets = &directGets{server: cfg.DirectGets, names: s.names, reader: reader}
	return s
}

// Run serves pull requests and push consumers until ctx is cancelled. It reconnects when the broker restarts its server.
func (s *Server) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.names.watch(ctx) })
	if err := s.returner.serveReturns(ctx); err != nil {
		s.cfg.Log.Warn("members cannot return messages at this broker, so those are redelivered after the ack wait", "error", err)
	}
	task := sys.Task{Name: "serve logs under their names"}
	for ok := true; ok; ok = sys.Sleep(ctx, redialInterval) {
		conn, err := s.cfg.Broker.Dial(ctx, "geomq virtual streams")
		if err != nil {
			task.Report(ctx, err)
			continue
		}
		end := task.Connected(ctx)
		err = s.serve(ctx, conn)
		end()
		task.Report(ctx, err)
		s.sessions.setConn(nil)
		for _, one := range s.sessions.all() {
			one.close(demand.LeadershipChange) // clients pull again
		}
		s.relay.members.clear()
		_ = conn.Close() // it may have failed already
	}
}

// serve runs maintenance until the connection fails or ctx is cancelled.
func (s *Server) serve(ctx context.Context, conn *wire.Conn) error {
	s.sessions.setConn(conn)
	connected, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := s.servePeers(connected, conn); err != nil {
		return err
	}
	advisories := &advisoryRelay{broker: s.cfg.Broker, catalog: s.cfg.Catalog, peers: s.peers, sessions: s.sessions}
	if err := advisories.start(conn); err != nil {
		return err
	}
	if _, err := conn.Subscribe(cursors.LeaderPrefix+"*", s.relay.leaderChanged); err != nil {
		return err
	}
	intercepted := map[string]bool{}
	groups := groupMonitor{
		broker: s.cfg.Broker, catalog: s.cfg.Catalog, log: s.cfg.Log, locks: s.locks, names: s.names, peers: s.peers, relay: s.relay,
	}
	sessions := sessionMonitor{catalog: s.cfg.Catalog, sessions: s.sessions}
	released := false
	var acks batchedAcks
	app, err := s.cfg.API.Server().LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	if acks.subscribers, err = embedded.SubscribersOf(s.cfg.API.Server()); err != nil {
		return err
	}
	stopAcks, err := acks.start(app, s.peers.id)
	if err != nil {
		return err
	}
	s.acks.Store(&acks)
	cleanup := []func(){stopAcks}
	defer func() {
		for _, unsubscribe := range cleanup {
			unsubscribe()
		}
	}()
	stopFeeds, err := s.relay.cursors.ServeFeeds()
	if err != nil {
		return err
	}
	cleanup = append(cleanup, stopFeeds)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-conn.Done():
			return conn.Err()
		case <-timer.C:
		case <-s.wake:
		}
		for _, stream := range s.cfg.Catalog.Streams() {
			if intercepted[stream.Name] {
				continue
			}
			if err := s.intercept(app, stream.Name, &cleanup); err != nil {
				return err
			}
			intercepted[stream.Name] = true
		}
		if !released {
			released = conn.Ping(ctx) == nil && s.cfg.Broker.ReleasePulls() == nil
		}
		acks.refresh(s.cfg.Broker) // it may wait for a stream, which must not delay the release
		s.ephemerals.families.removeExpired()
		s.relay.members.removeExpired(time.Now())
		s.relay.members.announceDepartures(s.cfg.API, s.sessions)
		busy := groups.tick(ctx) || !released
		busy = sessions.tick() || busy || s.relay.members.any()
		if busy {
			timer.Reset(tickInterval)
		} else {
			timer.Reset(idleInterval)
		}
	}
}

// intercept starts to serve the requests for a stream, and adds the functions that end its subscriptions to cleanup.
func (s *Server) intercept(app *server.Account, name string, cleanup *[]func()) error {
	unsubscribe, err := s.directGets.subscribe(name)
	if err != nil {
		return err
	}
	*cleanup = append(*cleanup, unsubscribe)
	// Only the client's own broker serves it. Otherwise consecutive batches could overtake each other.
	prefix := jsapi.Prefix + jsapi.NextEndpoint + name + "."
	unsubscribe, err = embedded.SubscribeLocally(app, prefix+"*", func(subject, reply, _, body []byte) {
		s.relay.pull(name, string(subject[len(prefix):]), string(reply), body)
	})
	if err == nil {
		*cleanup = append(*cleanup, unsubscribe)
	}
	return err
}

// PullLog serves a pull request that a cursor has received with an acknowledgement. namespace is that of the cursor's metadata, or ""
// for a group. It returns false if the cursor does not belong to a consumer of a virtual stream.
func (s *Server) PullLog(id geo.CommitLog, name, namespace, inbox string, body []byte) bool {
	if g := s.cfg.Catalog.Group(name); namespace == "" && g != nil && g.Client != nil {
		namespace, name = g.Client.Stream, g.Client.Consumer
	}
	log, _ := id.Log.CutDeadLetter()
	stream, ok := s.names.served(cmp.Or(namespace, string(log)))
	if ok {
		s.relay.pull(stream.Name, name, inbox, body)
	}
	return ok
}

// Members returns the IDs of the connections that wait for a group's messages at this broker, or have recently asked for some.
func (s *Server) Members(group string) []uint64 {
	for _, one := range s.sessions.all() {
		one.noteWaiting(group)
	}
	return s.relay.members.of(group)
}

// Ready reports whether the Server can deliver messages.
func (s *Server) Ready() bool {
	_, err := s.cfg.Broker.Sender()
	return err == nil && s.sessions.connection() != nil
}

// Fetch serves a filtered fetch of a group's member. It does not wait for messages.
func (s *Server) Fetch(name, inbox string, body []byte) {
	if err := s.relay.startFetch(name, inbox, body); err != nil {
		text, _ := json.Marshal(group.Fetched{Error: err.Error()}) // plain data
		_ = s.cfg.API.Conn.Publish(inbox, text)                    // the member times out
	}
}

// Has reports whether a name is that of a virtual stream for the caller.
func (s *Server) Has(c Caller, name string) bool {
	stream, ok := s.names.stream(name)
	if !ok || !c.reads(stream.Log) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), partTimeout)
	defer cancel()
	shadowed, _ := s.names.shadowed(ctx, c.Account, name)
	return !shadowed
}

// StoredName returns the stored name of the consumer that a consumer on a part belongs to. The two are equal, except for
// an ephemeral group.
func (s *Server) StoredName(backing string) string {
	if !strings.HasPrefix(backing, group.EphemeralPrefix) {
		return backing
	}
	if g := s.cfg.Catalog.Group(backing); g != nil {
		return accessName(g)
	}
	return backing
}

// CheckInbox returns an error if messages may not be delivered to a subject.
func (s *Server) CheckInbox(subject string) error { return s.names.checkInbox(subject) }
