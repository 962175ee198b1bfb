// Package ports keeps ports of loopback for servers that will listen there later:
// child processes, and libraries that take no listener.
//
// A port is kept by a listener of the same number at another loopback address. Who
// draws a port by this package, in whatever process, finds it taken, and so does who
// wants it at all addresses; a server at 127.0.0.1 gets it. Any draws below the ports
// that systems give to outgoing connections and to those who ask for port 0. So a
// client that dials a server which is down can't get that very port as its own,
// connect to itself, and keep the server from coming back.
//
// Where loopback has only 127.0.0.1, as on macOS, a port in the range of Any is reserved
// by a UDP socket on a corresponding port above that range.
package ports

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
	"syscall"
)

const (
	loopback = "127.0.0.1"
	guard    = "127.0.0.2"
)

// Any draws from first up to end.
const first, end = 12_000, 32_000

// kept holds the socket that reserves each port of this process, or nil if there is none.
var kept = struct {
	sync.Mutex
	ports map[int]io.Closer
}{ports: map[int]io.Closer{}}

// Keep keeps a port for a server at 127.0.0.1, over TCP and UDP, until Release or the
// end of this process. The error says why it can't be had; another one may be.
func Keep(port int) error {
	kept.Lock()
	defer kept.Unlock()
	if _, taken := kept.ports[port]; taken {
		return fmt.Errorf("port %d is kept by this process", port)
	}
	l, err := reserve(port)
	if err != nil {
		return err
	}
	if err := free(port); err != nil {
		if l != nil {
			l.Close()
		}
		return err
	}
	kept.ports[port] = l
	return nil
}

// reserve opens the socket that makes Keep fail for this port in other processes.
func reserve(port int) (io.Closer, error) {
	l, err := net.Listen("tcp", at(guard, port))
	switch {
	case !errors.Is(err, syscall.EADDRNOTAVAIL):
		return l, err
	case port >= first && port < end:
		return net.ListenPacket("udp", at(loopback, port+end-first))
	}
	return nil, nil
}

// Release gives ports back. Who listens there goes on.
func Release(ports ...int) {
	kept.Lock()
	defer kept.Unlock()
	for _, port := range ports {
		if l := kept.ports[port]; l != nil {
			l.Close()
		}
		delete(kept.ports, port)
	}
}

// Any keeps a port that was free.
func Any() (port int, err error) {
	for range 1000 {
		port = first + rand.IntN(end-first)
		if err = Keep(port); err == nil {
			return port, nil
		}
	}
	return 0, fmt.Errorf("find a free port between %d and %d: none of a thousand is: %w", first, end, err)
}

// Addresses gives each of targets 127.0.0.1 with a port from Any.
func Addresses(targets ...*string) error {
	for _, target := range targets {
		port, err := Any()
		if err != nil {
			return err
		}
		*target = at(loopback, port)
	}
	return nil
}

// Try says why nobody can listen for TCP at an address, or nil.
func Try(address string) error {
	return briefly(func() (io.Closer, error) { return net.Listen("tcp", address) })
}

// free tries a port of loopback for TCP and UDP.
func free(port int) error {
	if err := Try(at(loopback, port)); err != nil {
		return err
	}
	return briefly(func() (io.Closer, error) { return net.ListenPacket("udp", at(loopback, port)) })
}

// briefly listens for a moment. No child process may begin meanwhile: it would have the
// listener, too, until it runs its own program.
func briefly(listen func() (io.Closer, error)) error {
	firstChild()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	listener, err := listen()
	if err != nil {
		return err
	}
	return listener.Close()
}

// firstChild has package os start the one child that it does not take the lock for: with it os finds
// out what Linux can do, when a process is first started or looked for.
var firstChild = sync.OnceFunc(func() {
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Release() // a descriptor at most
	}
})

func at(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
