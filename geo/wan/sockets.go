package wan

import (
	"context"
	"net"
	"sync"
	"time"

	"geomq/internal/sys"
)

// BBR is the kernel's name of that congestion control.
const BBR = "bbr"

// Sockets holds the connections over which a broker sends to other nodes. It is safe for concurrent use.
type Sockets struct {
	// WantsBBR reports whether the node is configured to select BBR.
	WantsBBR func() bool

	mu   sync.Mutex // guards byID and its sockets
	byID map[uint64]*socket
}

type socket struct {
	conn    *net.TCPConn
	bbr     bool
	startup startupState
	sent    uint32 // packets without retransmissions, at the last check
}

// Add registers a connection under the broker's ID for it, and selects its congestion control.
func (s *Sockets) Add(id uint64, conn *net.TCPConn) {
	added := &socket{conn: conn}
	if s.WantsBBR() {
		added.bbr = SelectBBR(conn)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID == nil {
		s.byID = map[uint64]*socket{}
	}
	s.byID[id] = added
}

const (
	// writeTimeout is the broker's deadline for a write.
	writeTimeout = 10 * time.Second
	// A connection without BBR is checked in one of this many rounds.
	roundsPerCheck = 10
)

// Run maintains the connections, and forgets the closed ones, until ctx is cancelled.
func (s *Sockets) Run(ctx context.Context) {
	for round := 0; sys.Tick(ctx, startupCheckInterval); round++ {
		s.mu.Lock()
		for id, socket := range s.byID {
			due := socket.bbr || round%roundsPerCheck == 0
			if due && socket.check() != nil {
				delete(s.byID, id)
			}
		}
		s.mu.Unlock()
	}
}

// check returns an error if the connection is closed.
func (s *socket) check() error {
	counters, err := ReadCounters(s.conn)
	if err != nil {
		return err
	}
	if s.bbr {
		s.startup.keepReady(s.conn, counters)
	}
	// The broker writes a link's whole credit with one deadline, and TLS cannot resume a write that has timed out. A slow path
	// would thus lose its connection, so the deadline moves while the path carries data.
	sent := counters.Packets - counters.Retransmissions
	if sent == s.sent || counters.Unsent == 0 {
		return nil
	}
	s.sent = sent
	return s.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
}

// Poll returns the counters of a connection. If BBR has been loaded or configured since the connection was opened, Poll
// selects it for all connections, so that the remedy for packet loss needs no restart.
func (s *Sockets) Poll(id uint64) (Counters, error) {
	wantsBBR := s.WantsBBR()
	s.mu.Lock()
	defer s.mu.Unlock()
	polled := s.byID[id]
	if polled == nil {
		return Counters{}, net.ErrClosed
	}
	counters, err := ReadCounters(polled.conn)
	counters.Congestion = congestionOf(polled.conn)
	counters.HostCongestion = !wantsBBR
	if wantsBBR && counters.Congestion != BBR && SelectBBR(polled.conn) {
		for _, other := range s.byID {
			other.bbr = SelectBBR(other.conn)
		}
	}
	return counters, err
}

// IsLoopback reports whether a TCP connection stays on this machine.
func IsLoopback(conn net.Conn) bool {
	local, _ := conn.LocalAddr().(*net.TCPAddr)
	remote, _ := conn.RemoteAddr().(*net.TCPAddr)
	peer := remote.AddrPort().Addr()
	return peer.IsLoopback() || peer == local.AddrPort().Addr()
}
