package sys

import (
	"net"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"
)

// keepEnv makes the test binary try to reserve a port, and exit with 0 on success.
const keepEnv = "GEOMQ_PORTS_TEST_KEEP"

func TestMain(m *testing.M) {
	if port, err := strconv.Atoi(os.Getenv(keepEnv)); err == nil {
		if ReservePort(port) != nil {
			os.Exit(3)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// reserveInOtherProcess reports whether another process can reserve the port.
func reserveInOtherProcess(t *testing.T, port int) bool {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), keepEnv+"="+strconv.Itoa(port))
	err := cmd.Run()
	if err != nil && cmd.ProcessState.ExitCode() != 3 {
		t.Fatal(err)
	}
	return err == nil
}

func TestPortIsReservedAcrossProcesses(t *testing.T) {
	port, err := ReserveAnyPort()
	if err != nil {
		t.Fatal(err)
	}
	if ReservePort(port) == nil {
		t.Error("this process reserved it twice")
	}
	if reserveInOtherProcess(t, port) {
		t.Error("another process reserved it too")
	}
	server, err := net.Listen("tcp", at(loopback, port))
	if err != nil {
		t.Fatalf("cannot listen on the reserved port: %v", err)
	}
	ReleasePort(port)
	if reserveInOtherProcess(t, port) {
		t.Error("another process reserved a port on which a server listens")
	}
	server.Close()
	if err := ReservePort(port); err != nil {
		t.Errorf("a released port cannot be reserved again: %v", err)
	}
	ReleasePort(port)
}

func TestReservePortFailsIfUDPPortIsInUse(t *testing.T) {
	gossip, err := net.ListenPacket("udp", at(loopback, 0))
	if err != nil {
		t.Fatal(err)
	}
	defer gossip.Close()
	if port := gossip.LocalAddr().(*net.UDPAddr).Port; ReservePort(port) == nil {
		t.Errorf("%d was reserved although its UDP port is in use", port)
	}
}

// TestPortIsFreeDuringConcurrentForks guards against a child that inherits the probe listener until it calls exec.
func TestPortIsFreeDuringConcurrentForks(t *testing.T) {
	done := make(chan struct{})
	var starting sync.WaitGroup
	defer starting.Wait()
	defer close(done)
	for range 4 {
		starting.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					exec.Command(os.Args[0], "-test.run=^$").Run()
				}
			}
		})
	}
	for range 2000 {
		port, err := ReserveAnyPort()
		if err != nil {
			t.Fatal(err)
		}
		server, err := net.Listen("tcp", at(loopback, port))
		if err != nil {
			t.Fatal(err)
		}
		server.Close()
		ReleasePort(port)
	}
}
