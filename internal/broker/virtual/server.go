package virtual

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/internal/base/sys"
	"geomq/internal/broker/consumers/cursors"
	"geomq/internal/broker/datadir"
	"geomq/internal/broker/embedded"
	"geomq/internal/broker/jsapi"
	"geomq/internal/broker/wire"
)

const (
	// tickInterval is the period of maintenance while there are sessions or push consumers, and idleInterval otherwise.
	// Maintenance only reads this process's memory.
	tickInterval, idleInterval = 250 * time.Millisecond, time.Second
	redialInterval             = 50 * time.Millisecond

	// peerPrefix begins the subjects on which the brokers of a region forward requests to each other.
	peerPrefix = "geomq.virtual."
)

// Server serves the virtual streams at one broker.
type Server struct {
	*partReader
	streams    streamAPI
	consumers  consumerAPI
	groups     durables
	ephemerals ephemerals

	id         string // identifies the broker in subjects
	locks      jsapi.Locks
	families   families
	members    members
	waiting    atomic.Int64  // pull requests in all sessions
	wake       sys.Signal    // requests maintenance now
	directGets chan struct{} // has one element for each direct get in progress

	mu            sync.Mutex // guards the following fields; never held while locking a session
	conn          *wire.Conn // nil while disconnected
	sessions      map[sessionKey]*session
	numEphemerals int
	shadows       map[shadowKey]bool // the latest results of shadowed
}

// sessionKey identifies a consumer by the namespace of its stream and its stored name.
type sessionKey struct{ stream, name string }

// New returns a Server. It answers API requests at once, and delivers messages while Run is running.
func New(cfg Config) *Server {
	s := &Server{
		partReader: &partReader{cfg: cfg}, id: brokerID(cfg.Name), wake: sys.NewSignal(), directGets: make(chan struct{}, maxDirectGets),
		sessions: map[sessionKey]*session{}, shadows: map[shadowKey]bool{},
	}
	s.orders.byLog = map[geo.LogName]*logOrder{}
	s.families.last = map[family]familyEntry{}
	s.streams = streamAPI{s}
	s.consumers = consumerAPI{s}
	s.groups = durables{s}
	s.ephemerals = ephemerals{s}
	return s
}

func brokerID(name string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(name)))[:16] }

// Run serves pull requests and push consumers until ctx is cancelled. It reconnects when the broker restarts its server.
func (s *Server) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.watchNames(ctx) })
	wg.Go(func() {
		if err := (returner{s}).serveReturns(ctx); err != nil {
			s.cfg.Log.Warn("members cannot return messages at this broker, so those are redelivered after the ack wait", "error", err)
		}
	})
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
		s.setConn(nil)
		for _, one := range s.allSessions() {
			one.close(statusLeadershipChange) // clients pull again
		}
		s.members.clear()
		_ = conn.Close() // it may have failed already
	}
}

func (s *Server) setConn(conn *wire.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conn = conn
}

func (s *Server) connection() *wire.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn
}

func (s *Server) allSessions() []*session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.sessions))
}

// serve runs maintenance until the connection fails or ctx is cancelled.
func (s *Server) serve(ctx context.Context, conn *wire.Conn) error {
	s.setConn(conn)
	connected, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := s.servePeers(connected, conn); err != nil {
		return err
	}
	if err := (advisoryRelay{s}).start(conn); err != nil {
		return err
	}
	if _, err := conn.Subscribe(cursors.LeaderPrefix+"*", s.leaderChanged); err != nil {
		return err
	}
	intercepted, groups := map[string]bool{}, groupMonitor{srv: s}
	sessions := sessionMonitor{srv: s}
	released := false
	var acks batchedAcks
	app, err := s.cfg.API.Server().LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	if acks.subscribers, err = embedded.SubscribersOf(s.cfg.API.Server()); err != nil {
		return err
	}
	stopAcks, err := acks.start(app, s.id)
	if err != nil {
		return err
	}
	cleanup := []func(){stopAcks}
	defer func() {
		for _, unsubscribe := range cleanup {
			unsubscribe()
		}
	}()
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
			if err := s.intercept(conn, stream.Name, &cleanup); err != nil {
				return err
			}
			intercepted[stream.Name] = true
		}
		if !released {
			released = conn.Ping(ctx) == nil && s.cfg.Broker.ReleasePulls() == nil
		}
		acks.refresh(s.cfg.Broker) // it may wait for a stream, which must not delay the release
		s.families.removeExpired()
		s.members.removeExpired(time.Now())
		s.members.announceDepartures(s)
		busy := groups.tick(ctx) || !released
		busy = sessions.tick() || busy
		if busy {
			timer.Reset(tickInterval)
		} else {
			timer.Reset(idleInterval)
		}
	}
}

// leaderChanged handles the announcement of a part's new leader.
func (s *Server) leaderChanged(m *wire.Msg) {
	stream := string(m.Subject[len(cursors.LeaderPrefix):])
	go func() {
		for _, one := range s.allSessions() {
			one.probeAgain(stream)
		}
	}()
}

// wakeOnSubscribe starts delivery to a push consumer without waiting for the next tick. Many clients subscribe right
// after they have created the consumer.
func (s *Server) wakeOnSubscribe(subject, queue string) {
	ctx, cancel := context.WithTimeout(context.Background(), tickInterval)
	defer cancel()
	for sys.Sleep(ctx, applyInterval) {
		sender, err := s.cfg.Broker.Sender()
		if err == nil && sender.Bound(subject, queue) {
			s.wake.Notify()
			return
		}
	}
}

// intercept starts to serve the requests for a stream, and adds the functions that end its subscriptions to cleanup.
func (s *Server) intercept(conn *wire.Conn, name string, cleanup *[]func()) error {
	unsubscribe, err := getAPI{s}.subscribeDirect(name)
	if err != nil {
		return err
	}
	*cleanup = append(*cleanup, unsubscribe)
	prefixes, err := s.cfg.Broker.Intercept(name)
	for _, prefix := range prefixes {
		prefix += name + "."
		unsubscribe, err := s.subscribe(conn, prefix+"*", func(m *wire.Msg) { s.pull(name, string(m.Subject[len(prefix):]), string(m.Reply), m.Body) })
		if err != nil {
			return err
		}
		*cleanup = append(*cleanup, unsubscribe)
	}
	return err
}

// subscribe calls handler, which must not block, for the messages on a subject. A single broker does so in process, which
// is faster. A cluster needs the connection, because only there does the server report that a consumer has no leader.
func (s *Server) subscribe(conn *wire.Conn, subject string, handler func(*wire.Msg)) (unsubscribe func(), err error) {
	if !s.cfg.API.Standalone {
		sub, err := conn.Subscribe(subject, handler)
		return func() { _ = sub.Unsubscribe() }, err // fails only with the connection
	}
	return s.subscribeInProcess(subject, handler)
}

func (s *Server) subscribeInProcess(subject string, handler func(*wire.Msg)) (unsubscribe func(), err error) {
	app, err := s.cfg.API.Server().LookupAccount(datadir.AppAccount)
	if err != nil {
		return nil, err
	}
	return embedded.Subscribe(app, subject, func(subject, reply, header, body []byte) {
		handler(&wire.Msg{Subject: subject, Reply: reply, Header: header, Body: body})
	})
}

// stream returns the virtual stream of that name.
func (s *Server) stream(name string) (Stream, bool) {
	for _, stream := range s.cfg.Catalog.Streams() {
		if stream.Name == name {
			return stream, true
		}
	}
	return Stream{}, false
}

// Serves reports whether the Server answers the pull requests for a stream.
func (s *Server) Serves(name string) bool {
	if strings.Contains(name, "@") {
		return false
	}
	_, ok := s.served(name)
	return ok
}

func (s *Server) served(name string) (Stream, bool) {
	stream, ok := s.stream(name)
	shadowed, _ := s.lastShadowed(datadir.AppAccount, name)
	return stream, ok && !shadowed
}

// pull serves a pull request for the consumer with that stored name. It does not block, and does not retain body.
func (s *Server) pull(streamName, consumer, reply string, body []byte) {
	stream, ok := s.served(streamName)
	if !ok {
		s.forwardRequest(streamName, consumer, reply, body)
		return
	}
	if s.CheckInbox(reply) != nil {
		return
	}
	for { // a session may close between the lookup and the call
		one, err := s.openSession(stream, consumer, nil)
		if conn := s.connection(); err != nil && conn != nil {
			_ = conn.Publish(reply, "", statusHeader(statusNoResponders), nil) // the client times out
		}
		if err != nil || one.pull(reply, body) {
			return
		}
	}
}

// forwardRequest delivers a pull request to a real stream. Outside a cluster it has not been diverted from there.
func (s *Server) forwardRequest(stream, consumer, reply string, body []byte) {
	if !s.cfg.API.Standalone {
		_ = s.cfg.API.Conn.PublishRequest(jsapi.RawPrefix+jsapi.NextEndpoint+stream+"."+consumer, reply, body) // the client retries
	}
}

// openSession returns the session of a consumer, and creates it if necessary. If e is not nil, it replaces the session with a
// new one for that ephemeral consumer.
func (s *Server) openSession(stream Stream, name string, e *ephemeral) (*session, error) {
	key := sessionKey{stream.namespace(), name}
	s.mu.Lock()
	existing := s.sessions[key]
	s.mu.Unlock()
	if existing != nil && e == nil {
		return existing, nil
	}
	if existing != nil {
		existing.close(statusLeadershipChange)
	}
	sender, err := s.cfg.Broker.Sender()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.conn == nil:
		return nil, errStarting
	case s.sessions[key] != nil && e == nil:
		return s.sessions[key], nil
	case s.sessions[key] != nil:
		return nil, fmt.Errorf("consumer %s is in use", name)
	case e != nil:
		s.numEphemerals++
	}
	one := &session{srv: s, conn: s.conn, sender: sender, stream: stream, name: name, ephemeral: e, lastActive: time.Now()}
	if e != nil {
		one.pausedUntil = e.pausedUntil
	}
	s.sessions[key] = one
	if len(s.sessions) == 1 {
		s.wake.Notify()
	}
	return one, nil
}

// Members returns the IDs of the connections that wait for a group's messages at this broker, or have recently asked for some.
func (s *Server) Members(group string) []uint64 {
	for _, one := range s.allSessions() {
		one.noteWaiting(group)
	}
	return s.members.of(group)
}

// session returns the session of a consumer, or nil.
func (s *Server) session(stream *Stream, name string) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sessions[sessionKey{stream.namespace(), name}]
}

func (s *Server) removeSession(one *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sessions, sessionKey{one.stream.namespace(), one.name})
	if one.ephemeral != nil {
		s.numEphemerals--
	}
}

func (s *Server) countEphemerals() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.numEphemerals
}
