package sys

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

// Free ports are chosen from [first, end).
const first, end = 12_000, 32_000

// reserved holds the socket that reserves each port of this process, or nil if there is none.
var reserved = struct {
	sync.Mutex
	ports map[int]io.Closer
}{ports: map[int]io.Closer{}}

// ReservePort reserves a TCP and UDP port for a server at 127.0.0.1, until ReleasePort or process exit.
func ReservePort(port int) error {
	reserved.Lock()
	defer reserved.Unlock()
	if _, taken := reserved.ports[port]; taken {
		return fmt.Errorf("port %d is already reserved by this process", port)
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
	reserved.ports[port] = l
	return nil
}

// reserve opens the socket that makes ReservePort fail for this port in other processes.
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

// ReleasePort releases reservations. Servers that listen on the ports are not affected.
func ReleasePort(ports ...int) {
	reserved.Lock()
	defer reserved.Unlock()
	for _, port := range ports {
		if l := reserved.ports[port]; l != nil {
			l.Close()
		}
		delete(reserved.ports, port)
	}
}

// ReserveAnyPort reserves a random free port.
func ReserveAnyPort() (port int, err error) {
	for range 1000 {
		port = first + rand.IntN(end-first)
		if err = ReservePort(port); err == nil {
			return port, nil
		}
	}
	return 0, fmt.Errorf("no free port between %d and %d after 1000 attempts: %w", first, end, err)
}

// ReserveAddresses sets each target to 127.0.0.1 with a port from ReserveAnyPort.
func ReserveAddresses(targets ...*string) error {
	for _, target := range targets {
		port, err := ReserveAnyPort()
		if err != nil {
			return err
		}
		*target = at(loopback, port)
	}
	return nil
}

// TryPort returns the error from listening on a TCP address, or nil if it is available.
func TryPort(address string) error {
	return tryListen(func() (io.Closer, error) { return net.Listen("tcp", address) })
}

// free checks that a loopback port is available for TCP and UDP.
func free(port int) error {
	if err := TryPort(at(loopback, port)); err != nil {
		return err
	}
	return tryListen(func() (io.Closer, error) { return net.ListenPacket("udp", at(loopback, port)) })
}

// tryListen opens and closes a listener. It blocks forks meanwhile, because a child would hold the listener until it
// calls exec.
func tryListen(listen func() (io.Closer, error)) error {
	firstChild()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	listener, err := listen()
	if err != nil {
		return err
	}
	return listener.Close()
}

// firstChild triggers the one fork that package os makes without ForkLock: a probe of Linux features when a process is
// first started or looked up.
var firstChild = sync.OnceFunc(func() {
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Release() // leaks at most a descriptor
	}
})

func at(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
