package private

import (
	"errors"
	"fmt"
	"net"
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Conn is a server's connection to a client, a leaf node or another broker. Connz reports the same numbers, but is too
// slow to be called for each delivery. Conn is comparable, and valid only if CheckConns succeeds.
type Conn struct{ at unsafe.Pointer }

var clientType = reflect.TypeOf((*server.Server).GetClient).Out(0).Elem()

// member is the offset of a field of type T in the server's client.
type member[T any] uintptr

func (m member[T]) of(c Conn) *T { return (*T)(unsafe.Add(c.at, m)) }

var errClientLayout error

func memberAt[T any](path ...string) member[T] {
	client := reflect.New(clientType)
	parts := client.Elem()
	if len(path) > 1 && field(parts, path[0]).Kind() == reflect.Struct {
		parts = field(parts, path[0])
	}
	var at *T
	errClientLayout = errors.Join(errClientLayout, fieldPtr(parts, path[len(path)-1], &at))
	return member[T](uintptr(unsafe.Pointer(at)) - client.Pointer())
}

var (
	connKind     = memberAt[int]("kind")        // constant
	connReceived = memberAt[int64]("inBytes")   // atomic
	connMessages = memberAt[int64]("inMsgs")    // atomic
	connLock     = memberAt[sync.RWMutex]("mu") // guards the fields below
	connSocket   = memberAt[net.Conn]("nc")
	connOptions  = memberAt[server.ClientOpts]("opts")
	connQueued   = memberAt[int64]("outBytes")
	connPending  = memberAt[int64]("out", "pb")
	connStall    = memberAt[chan struct{}]("out", "stc")
)

// CheckConns returns an error that wraps ErrUnsupported if the server's connections have an unexpected layout.
func CheckConns() error { return errClientLayout }

// Conns returns the connections of a server.
func Conns(s *server.Server) (all []Conn, err error) {
	at := reflect.ValueOf(s)
	mu := lockOf(at)
	mu.RLock()
	defer mu.RUnlock()
	for _, name := range []string{"clients", "leafs", "routes"} {
		conns := field(at.Elem(), name)
		switch {
		case conns.IsValid() && conns.Type().String() == "map[uint64]*server.client":
			for _, c := range conns.Seq2() {
				all = append(all, Conn{c.UnsafePointer()})
			}
		case conns.IsValid() && conns.Type().String() == "map[string][]*server.client":
			for _, pool := range conns.Seq2() {
				for _, c := range pool.Seq2() {
					if !c.IsNil() {
						all = append(all, Conn{c.UnsafePointer()})
					}
				}
			}
		default:
			return nil, fmt.Errorf("%w: field %s not found", ErrUnsupported, name)
		}
	}
	return all, nil
}

// Kind returns server.CLIENT, server.LEAF or server.ROUTER.
func (c Conn) Kind() int { return *connKind.of(c) }

// Published returns the bytes of the messages that the server has read from the connection. It deducts the size of an
// acknowledgement from each, so that those add nothing.
func (c Conn) Published() int64 {
	return atomic.LoadInt64(connReceived.of(c)) - int64(len(server.AckAck))*atomic.LoadInt64(connMessages.of(c))
}

// Identity returns the user and the name that the client has sent, and its socket, which is nil once it is closed, and within the process.
func (c Conn) Identity() (user, name string, socket *net.TCPConn) {
	connLock.of(c).Lock()
	defer connLock.of(c).Unlock()
	options := connOptions.of(c)
	return options.Username, options.Name, tcpOf(*connSocket.of(c))
}

// IsClosed reports whether the connection has ended.
func (c Conn) IsClosed() bool {
	connLock.of(c).Lock()
	defer connLock.of(c).Unlock()
	return *connSocket.of(c) == nil
}

// Backlog returns the bytes that wait for the socket, and the bytes of all messages that were ever queued for it.
func (c Conn) Backlog() (pending, total int64) {
	connLock.of(c).Lock()
	defer connLock.of(c).Unlock()
	if *connSocket.of(c) != nil {
		pending = *connPending.of(c)
	}
	return pending, *connQueued.of(c)
}

// Subjects returns the subjects of up to limit of the connection's subscriptions.
func (c Conn) Subjects(limit int) (subjects []string) {
	connLock.of(c).Lock()
	defer connLock.of(c).Unlock()
	for _, sub := range field(reflect.NewAt(clientType, c.at).Elem(), "subs").Seq2() {
		if len(subjects) == limit {
			break
		}
		subjects = append(subjects, string(field(sub.Elem(), "subject").Bytes()))
	}
	return subjects
}

// StallPublishers delays the clients that publish to the connection by a few milliseconds for each message, until its
// current write ends. The server does the same near max_pending.
func (c Conn) StallPublishers() {
	connLock.of(c).Lock()
	defer connLock.of(c).Unlock()
	if *connStall.of(c) == nil && *connPending.of(c) > 0 && *connSocket.of(c) != nil {
		*connStall.of(c) = make(chan struct{})
	}
}

// Wrap replaces the socket of a client that has logged in, until restore is called. The server uses the wrapper after
// its current read, as when it starts TLS. The wrapper must be a pointer to a struct that embeds net.Conn.
func (c Conn) Wrap(wrap func(net.Conn) net.Conn) (restore func()) {
	connLock.of(c).Lock()
	defer connLock.of(c).Unlock()
	socket := connSocket.of(c)
	original := *socket
	if original != nil {
		*socket = wrap(original)
	}
	return func() {
		connLock.of(c).Lock()
		defer connLock.of(c).Unlock()
		if *socket != nil {
			*socket = original
		}
	}
}

// Recipient returns the connection that has subscribed to an inbox, if there is exactly one.
func (l *Listeners) Recipient(inbox string) (recipient Conn, found bool) {
	several := false
	l.eachClient(inbox, func(client unsafe.Pointer) {
		c := Conn{client}
		switch c.Kind() {
		case server.CLIENT, server.LEAF, server.ROUTER:
			several = several || (found && c != recipient)
			recipient = c
			found = true
		}
	})
	return recipient, found && !several
}
