package wan

import (
	"maps"
	"net"
	"sync"
)

// BBR is the kernel's name of that congestion control.
const BBR = "bbr"

// Sockets holds the connections over which a broker sends to other nodes. It is safe for concurrent use.
type Sockets struct {
	// WantsBBR reports whether the node is configured to select BBR.
	WantsBBR func() bool

	mu      sync.Mutex // guards the fields below
	byID    map[uint64]*socket
	pruneAt int // size of byID at which closed connections are removed
}

type socket struct {
	conn    *net.TCPConn
	bbr     bool
	startup startupState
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
	if len(s.byID) > s.pruneAt {
		maps.DeleteFunc(s.byID, func(_ uint64, known *socket) bool {
			_, err := ReadCounters(known.conn)
			return err != nil
		})
		s.pruneAt = 2 * len(s.byID)
	}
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
