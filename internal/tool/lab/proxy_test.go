package lab

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

// echo sends everything back.
func echo(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(conn, conn)
				conn.Close()
			}()
		}
	}()
	return l.Addr().String()
}

func listen(t *testing.T, target string) *Proxy {
	t.Helper()
	p, err := NewProxy(target)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

func dial(t *testing.T, p *Proxy) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", p.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// roundTripText sends text and returns what is echoed within timeout.
func roundTripText(conn net.Conn, text string, timeout time.Duration) (string, error) {
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, text); err != nil {
		return "", err
	}
	got := make([]byte, len(text))
	n, err := io.ReadFull(conn, got)
	return string(got[:n]), err
}

func mustAnswer(t *testing.T, conn net.Conn, text string) {
	t.Helper()
	if got, err := roundTripText(conn, text, 10*time.Second); got != text {
		t.Fatalf("got %q, want %q: %v", got, text, err)
	}
}

func mustBeSilent(t *testing.T, conn net.Conn) {
	t.Helper()
	if got, err := roundTripText(conn, "anybody?", 100*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) || got != "" {
		t.Fatalf("want silence, got %q, %v", got, err)
	}
}

func TestResetAffectsOldAndNewConnections(t *testing.T) {
	p := listen(t, echo(t))
	conn := dial(t, p)
	mustAnswer(t, conn, "hello")
	p.Reset()
	notified := func(err error) {
		t.Helper()
		if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			t.Errorf("want a reset, got %v", err)
		}
	}
	_, err := roundTripText(conn, "hello", 10*time.Second)
	notified(err)
	fresh, err := net.Dial("tcp", p.Addr())
	if err == nil { // otherwise the dial was reset
		defer fresh.Close()
		_, err = roundTripText(fresh, "hello", 10*time.Second)
	}
	notified(err)
	p.Heal()
	mustAnswer(t, dial(t, p), "hello again")
}

func TestBlackHoledConnectionsStaySilentAfterHeal(t *testing.T) {
	t.Parallel()
	p := listen(t, echo(t))
	old := dial(t, p)
	mustAnswer(t, old, "hello")
	p.Lose(Upward, Downward)
	mustBeSilent(t, old)
	during := dial(t, p)
	mustBeSilent(t, during)
	p.Heal()
	mustBeSilent(t, old)
	mustAnswer(t, dial(t, p), "hello again")
	if err := during.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	late := make([]byte, len("anybody?"))
	if _, err := io.ReadFull(during, late); err != nil || string(late) != "anybody?" {
		t.Errorf("a connection attempted during the outage did not complete after Heal: %q, %v", late, err)
	}
}

func TestOneWayLosesOneDirection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	p := listen(t, l.Addr().String())
	near := dial(t, p)
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	p.Lose(Upward)
	if _, err := io.WriteString(near, "lost"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(far, "found"); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 5)
	if _, err := io.ReadFull(near, got); err != nil || string(got) != "found" {
		t.Errorf("the other direction brought %q, %v", got, err)
	}
	if err := far.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if n, err := far.Read(got); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("want silence, got %d bytes, %v", n, err)
	}
}

func TestHalfOpenResetsOnlyOneSide(t *testing.T) {
	for _, towardsTarget := range []bool{false, true} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		p := listen(t, l.Addr().String())
		meet := func() [2]net.Conn {
			t.Helper()
			near := dial(t, p)
			far, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { far.Close() })
			if _, err := io.WriteString(near, "x"); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(far, make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			return [2]net.Conn{near, far}
		}
		ends := meet()
		p.HalfOpen(towardsTarget)
		notified, silent := ends[0], ends[1]
		if towardsTarget {
			notified, silent = silent, notified
		}
		if _, err := roundTripText(notified, "hello", 10*time.Second); !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			t.Errorf("the reset side got %v, want a reset", err)
		}
		mustBeSilent(t, silent)
		meet()
	}
}

func TestDelaySlicesAndRateChangeNoByte(t *testing.T) {
	p := listen(t, echo(t))
	p.Delay(30 * time.Millisecond)
	p.Slice(7)
	conn := dial(t, p)
	mustAnswer(t, conn, "x") // the connection is there
	began := time.Now()
	mustAnswer(t, conn, "hello")
	if took := time.Since(began); took < 60*time.Millisecond {
		t.Errorf("there and back took %s through a delay of 30ms", took)
	}
	mustAnswer(t, conn, string(bytes.Repeat([]byte("0123456789"), 5000)))
	p.Delay(0)
	p.Slice(0)
	p.Rate(100_000)
	began = time.Now()
	mustAnswer(t, conn, string(bytes.Repeat([]byte("0123456789"), 5000)))
	if took := time.Since(began); took < 400*time.Millisecond {
		t.Errorf("50 kB took %s at 100 kB/s", took)
	}
}

// A peer that dies is noticed through the proxy as without it.
func TestEOFIsForwarded(t *testing.T) {
	p := listen(t, echo(t))
	conn := dial(t, p)
	mustAnswer(t, conn, "hello")
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if n, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("want the end, got %d bytes, %v", n, err)
	}
}

// Latency must not limit bandwidth.
func TestLatencyDoesNotLimitBandwidth(t *testing.T) {
	const size, roundTrip, bound = 8 << 20, 50 * time.Millisecond, 10 * time.Second
	p := listen(t, echo(t))
	path := p.Open(roundTrip)
	conn := dial(t, p)
	sent := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(sent) // never fails
	began := time.Now()
	go func() {
		_, _ = conn.Write(sent) // an error shows as missing data below
		_ = conn.(*net.TCPConn).CloseWrite()
	}()
	got, err := io.ReadAll(conn)
	if err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("the echo differs: got %d of %d bytes: %v", len(got), size, err)
	}
	if took := time.Since(began); took < roundTrip || took > must.Bound(bound) {
		t.Errorf("%d bytes took %s", size, took)
	}
	if n := path.Bytes(); n != 2*size {
		t.Errorf("%d bytes counted, want %d", n, 2*size)
	}
}

func TestConnectionsAreCountedOnTheirPath(t *testing.T) {
	p := listen(t, echo(t))
	old := dial(t, p)
	mustAnswer(t, old, "before")
	path := p.Open(0)
	mustAnswer(t, old, "still the old path")
	if n := path.Bytes(); n != 0 {
		t.Errorf("%d bytes counted that belong to another path", n)
	}
	mustAnswer(t, dial(t, p), "four")
	if n := path.Bytes(); n != 8 {
		t.Errorf("%d bytes counted, want 8", n)
	}
}

func TestCloseEndsOpenConnections(t *testing.T) {
	p := listen(t, echo(t))
	conn := dial(t, p)
	mustAnswer(t, conn, "x")
	p.Close()
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("the connection lives on")
	}
	if _, err := net.Dial("tcp", p.Addr()); err == nil {
		t.Error("the proxy still listens")
	}
	p.Close()
}
