package wan

import (
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// SelectBBR makes a connection to another machine use BBR, and reports whether it has. Otherwise the connection is unchanged.
func SelectBBR(conn *net.TCPConn) bool {
	return !IsLoopback(conn) && controlConn(conn, setBBR) == nil
}

// restartBBR resets BBR's state. The kernel does that only for a change of the algorithm, and always allows reno.
func restartBBR(conn *net.TCPConn) {
	_ = controlConn(conn, func(fd int) error { // after a failure, the path's Counters show the algorithm in use
		if err := unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION, "reno"); err != nil {
			return err
		}
		return setBBR(fd)
	})
}

func setBBR(fd int) error {
	return unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION, BBR)
}

// ReadCounters returns the kernel's statistics of the data that a connection sends, without its congestion control.
func ReadCounters(conn *net.TCPConn) (c Counters, err error) {
	err = controlConn(conn, func(fd int) error {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return err
		}
		c = Counters{
			RoundTrip:       time.Duration(info.Rtt) * time.Microsecond,
			MinRoundTrip:    time.Duration(min(info.Min_rtt, info.Rtt)) * time.Microsecond,
			Packets:         info.Data_segs_out,
			Retransmissions: info.Total_retrans,
			pacingRate:      info.Pacing_rate,
			Unsent:          info.Notsent_bytes,
			BufferLimited:   time.Duration(info.Rwnd_limited+info.Sndbuf_limited) * time.Microsecond,
		}
		return nil
	})
	return c, err
}

// congestionOf returns the name of a connection's congestion control, or "" if it is closed.
func congestionOf(conn *net.TCPConn) (name string) {
	_ = controlConn(conn, func(fd int) (err error) {
		name, err = unix.GetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION)
		return err
	})
	return name
}

// ReceiveLimits returns the host's setting for TCP's receive buffers, or "" if that is hidden.
func ReceiveLimits() string {
	limits, _ := os.ReadFile("/proc/sys/net/ipv4/tcp_rmem")
	return string(limits)
}

// LimitMTU limits the packets of a socket that is about to connect, in both directions. network is "tcp4" or "tcp6".
func LimitMTU(raw syscall.RawConn, network string, mtu int) error {
	headers := 40
	if network == "tcp6" {
		headers = 60
	}
	return control(raw, func(fd int) error {
		return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_MAXSEG, mtu-headers)
	})
}

func controlConn(conn *net.TCPConn, operation func(fd int) error) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	return control(raw, operation)
}

func control(raw syscall.RawConn, operation func(fd int) error) error {
	var result error
	err := raw.Control(func(fd uintptr) { result = operation(int(fd)) })
	return errors.Join(err, result)
}

// CheckBBR returns an error unless a process without privileges can select BBR. The error is syscall.ENOENT if the module is
// not loaded, and syscall.EPERM if it is restricted.
func CheckBBR() error {
	// Root may select any algorithm and load its module, so the kernel's lists come first. A container may not have them.
	if omitsBBR("/proc/sys/net/ipv4/tcp_available_congestion_control") {
		return syscall.ENOENT
	}
	if omitsBBR("/proc/sys/net/ipv4/tcp_allowed_congestion_control") {
		return syscall.EPERM
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return setBBR(fd)
}

func omitsBBR(list string) bool {
	names, err := os.ReadFile(list)
	return err == nil && !slices.Contains(strings.Fields(string(names)), BBR)
}
