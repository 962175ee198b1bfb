package virtual

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/consume/cursors"
	"geomq/broker/consume/demand"
	"geomq/broker/server/backpressure"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/group"
)

// relay passes the requests for messages to their sessions, and holds everything that the sessions of a broker share.
type relay struct {
	api        *jsapi.Client
	broker     Broker
	catalog    Catalog
	cursors    *cursors.Service
	memory     *backpressure.Controller
	maxPayload int64
	names      *streamNames
	peers      *peers
	reader     *partReader
	resolver   *resolver
	returner   *returner
	sessions   *sessionTable

	local   sync.Map // has a Receiver for each inbox of Server.Bind
	members members
	waiting atomic.Int64 // pull requests in all sessions
}

// pull serves a pull request for the consumer with that stored name. It does not block, and does not retain body.
func (rl *relay) pull(streamName, consumer, reply string, body []byte) {
	stream, ok := rl.names.served(streamName)
	if !ok || rl.names.checkInbox(reply) != nil {
		return
	}
	if string(body) == group.AnnounceMember {
		rl.noteAnnounced(stream.Log, consumer, reply)
		return
	}
	for { // a session may close between the lookup and the call
		one, err := rl.openSession(stream, consumer, nil)
		if conn := rl.sessions.connection(); err != nil && conn != nil {
			_ = conn.Publish(reply, "", demand.Header(demand.NoResponders), nil) // the client times out
		}
		if err != nil || one.pull(reply, body) {
			return
		}
	}
}

// noteAnnounced records the client at an inbox as a member of a group, although it has no session.
func (rl *relay) noteAnnounced(log geo.LogName, name, inbox string) {
	g := rl.catalog.Group(name)
	if g == nil || g.Deleted || !rl.mayPull(inbox, g, log) {
		return
	}
	if sender, err := rl.broker.Sender(); err == nil { // the client repeats its announcement
		rl.members.note(name, sender.Connections(inbox), time.Now())
	}
}

// pullForwarded serves a pull request that another broker has forwarded to an ephemeral consumer, or to the priority groups, at this one.
func (rl *relay) pullForwarded(conn *wire.Conn, m *wire.Msg) {
	tokens := strings.Split(string(m.Subject), ".")
	stream, _ := rl.names.stream(tokens[len(tokens)-2])
	name := tokens[len(tokens)-1]
	if rl.names.checkInbox(string(m.Reply)) != nil {
		return
	}
	if one := rl.sessions.get(&stream, name); one != nil && one.ephemeral != nil && one.pull(string(m.Reply), m.Body) {
		return
	}
	if groupOf(rl.catalog, &stream, name) != nil && rl.peers.isLeader() {
		rl.pull(stream.Name, name, string(m.Reply), m.Body)
		return
	}
	_ = conn.Publish(string(m.Reply), "", demand.Header(demand.NoResponders), nil) // the client times out
}

// mayPull reports whether the client at an inbox may consume a group.
func (rl *relay) mayPull(inbox string, g *group.Definition, log geo.LogName) bool {
	if !strings.HasPrefix(inbox, teamInboxes) {
		return true
	}
	return slices.ContainsFunc(rl.broker.Teams(), func(c Caller) bool {
		return strings.HasPrefix(inbox, c.Inbox) && c.mayConsume(g, log)
	})
}

// openSession returns the session of a consumer, and creates it if necessary. If e is not nil, it replaces the session with a
// new one for that ephemeral consumer.
func (rl *relay) openSession(stream Stream, name string, e *ephemeral) (*session, error) {
	existing := rl.sessions.get(&stream, name)
	if existing != nil && e == nil {
		return existing, nil
	}
	if existing != nil {
		existing.close(demand.LeadershipChange)
	}
	sender, err := rl.broker.Sender()
	if err != nil {
		return nil, err
	}
	one := &session{relay: rl, sender: localSender{sender, &rl.local}, stream: stream, name: name, ephemeral: e, lastActive: time.Now()}
	// A slow member gets a new session for each fetch. If all began at the same part, that one would starve the others.
	one.turn = rand.IntN(math.MaxInt16)
	if e != nil {
		one.pausedUntil = e.pausedUntil
	}
	return rl.sessions.add(one)
}

// leaderChanged handles the announcement of a part's new leader.
func (rl *relay) leaderChanged(m *wire.Msg) {
	part, err := geo.ParseCommitLog(string(m.Subject[len(cursors.LeaderPrefix):]))
	if err != nil {
		return
	}
	go func() {
		for _, one := range rl.sessions.all() {
			one.leaderChanged(part)
		}
	}()
}

// subscribe calls handler, which must not block, for the messages on a subject. A single broker does so in process, which
// is faster.
func (rl *relay) subscribe(conn *wire.Conn, subject string, handler func(*wire.Msg)) (unsubscribe func(), err error) {
	if !rl.api.Standalone {
		sub, err := conn.Subscribe(subject, handler)
		return func() { _ = sub.Unsubscribe() }, err // fails only with the connection
	}
	app, err := rl.api.Server().LookupAccount(datadir.AppAccount)
	if err != nil {
		return nil, err
	}
	return embedded.Subscribe(app, subject, func(subject, reply, header, body []byte) {
		handler(&wire.Msg{Subject: subject, Reply: reply, Header: header, Body: body})
	})
}
