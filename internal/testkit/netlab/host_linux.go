package netlab

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// Device is the name of each host's interface.
	Device = "wan"
	// Subnet contains all hosts. It is reserved for benchmarks.
	Subnet = "198.19.0.0/16"
)

// Host is a network namespace with one address.
type Host struct {
	Address netip.Addr

	site      int
	namespace *os.File
	device    *os.File
}

func newHost(t testing.TB, site int, address netip.Addr) *Host {
	t.Helper()
	h := &Host{Address: address, site: site}
	err := withThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		if h.namespace, err = os.Open(threadNamespace); err != nil {
			return err
		}
		h.device, err = openTUN()
		return err
	})
	t.Cleanup(func() {
		h.device.Close()
		h.namespace.Close()
	})
	if err != nil {
		t.Fatalf("create the host %s: %v", address, err)
	}
	h.Shell(t, fmt.Sprintf(`ip link set lo up
		ip address add %[1]s dev %[2]s
		ip link set %[2]s txqueuelen 10000 up
		ip route add %[3]s dev %[2]s congctl cubic`, address, Device, Subnet))
	return h
}

func openTUN() (*os.File, error) {
	request, err := unix.NewIfreq(Device)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("create a TUN device: %w", err)
	}
	return os.NewFile(uintptr(fd), Device), nil
}

const threadNamespace = "/proc/thread-self/ns/net"

// withThread calls a function that changes its thread's namespace, and then restores that. Ending the thread instead would kill
// the child processes that it has started.
func withThread(do func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	original, err := os.Open(threadNamespace)
	if err != nil {
		return err
	}
	defer original.Close()
	result := do()
	if err := unix.Setns(int(original.Fd()), unix.CLONE_NEWNET); err != nil && result == nil {
		panic(fmt.Sprintf("cannot leave a network namespace: %v", err))
	}
	return result
}

// inside calls a function that creates sockets of the host.
func (h *Host) inside(do func() error) error {
	return withThread(func() error {
		if err := unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		return do()
	})
}

// Dial connects from the host. address must be numeric, because a name would be resolved outside of the namespace.
func (h *Host) Dial(network, address string) (conn net.Conn, err error) {
	if _, err := netip.ParseAddrPort(address); err != nil {
		return nil, err
	}
	err = h.inside(func() (err error) {
		conn, err = net.DialTimeout(network, address, 10*time.Second)
		return err
	})
	return conn, err
}

// Listen listens on a free TCP port of the host.
func (h *Host) Listen() (listener net.Listener, err error) {
	err = h.inside(func() (err error) {
		listener, err = net.Listen("tcp", h.Address.String()+":0")
		return err
	})
	return listener, err
}

// Command returns a command that runs on the host.
func (h *Host) Command(args ...string) *exec.Cmd {
	namespace := fmt.Sprintf("--net=/proc/%d/fd/%d", os.Getpid(), h.namespace.Fd())
	return exec.Command("nsenter", append([]string{namespace}, args...)...)
}

// Shell runs a script on the host, and fails the test if the script fails.
func (h *Host) Shell(t testing.TB, script string) {
	t.Helper()
	if out, err := h.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %s: %v\n%s", h.Address, script, err, out)
	}
}
