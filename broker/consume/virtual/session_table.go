package virtual

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"geomq/broker/server/wire"
	"geomq/internal/sys"
)

// sessionKey identifies a consumer by the namespace of its stream and its stored name.
type sessionKey struct{ stream, name string }

// sessionTable holds a broker's open sessions, and the connection that new sessions use. The zero value is an empty table
// without a connection.
type sessionTable struct {
	wake sys.Signal // notified when the table gets its first session

	mu            sync.Mutex // guards the following fields; never held while locking a session
	conn          *wire.Conn // nil while disconnected
	sessions      map[sessionKey]*session
	numEphemerals int // includes the consumers that are being created
}

func (t *sessionTable) setConn(conn *wire.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conn = conn
}

func (t *sessionTable) connection() *wire.Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.conn
}

func (t *sessionTable) all() []*session {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.sessions))
}

// get returns the session of a consumer, or nil.
func (t *sessionTable) get(stream *Stream, name string) *session {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sessions[sessionKey{stream.namespace(), name}]
}

// add gives a new session the connection, adds it, and returns it. If the consumer has a session already, add returns that one
// instead, or an error if the new session is an ephemeral consumer.
func (t *sessionTable) add(one *session) (*session, error) {
	key := sessionKey{one.stream.namespace(), one.name}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch existing := t.sessions[key]; {
	case t.conn == nil:
		return nil, errStarting
	case existing != nil && one.ephemeral == nil:
		return existing, nil
	case existing != nil:
		return nil, fmt.Errorf("consumer %s is in use", one.name)
	case one.ephemeral != nil:
		t.numEphemerals++
	}
	if t.sessions == nil {
		t.sessions = map[sessionKey]*session{}
	}
	one.conn = t.conn
	t.sessions[key] = one
	if len(t.sessions) == 1 {
		t.wake.Notify()
	}
	return one, nil
}

func (t *sessionTable) remove(one *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.sessions, sessionKey{one.stream.namespace(), one.name})
	if one.ephemeral != nil {
		t.numEphemerals--
	}
}

func (t *sessionTable) countEphemerals() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.numEphemerals
}

func (t *sessionTable) countEphemeralsOf(stream *Stream) (n int) {
	for _, one := range t.all() {
		if one.ephemeral != nil && one.stream.namespace() == stream.namespace() {
			n++
		}
	}
	return n
}

// reserveEphemeral counts a consumer against the limit while it is being created. It returns false at the limit.
func (t *sessionTable) reserveEphemeral() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.numEphemerals >= maxEphemerals {
		return false
	}
	t.numEphemerals++
	return true
}

func (t *sessionTable) releaseEphemeral() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.numEphemerals--
}
