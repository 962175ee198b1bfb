package gossip

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// resolverFunc answers every lookup with the address that it returns, or with "no such host" if that is empty.
type resolverFunc func() string

func (f resolverFunc) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if ip := f(); ip != "" {
		return []netip.Addr{netip.MustParseAddr(ip)}, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

func TestAwaitAddressRetriesUntilItsTimeout(t *testing.T) {
	for delay, want := range map[time.Duration]error{time.Minute: nil, time.Hour: ErrConfig} {
		synctest.Test(t, func(t *testing.T) {
			published := time.Now().Add(delay)
			ip, err := AwaitAddress(t.Context(), resolverFunc(func() string {
				if time.Now().Before(published) {
					return ""
				}
				return "127.0.0.1"
			}), "broker.test:7946", slog.New(slog.DiscardHandler))
			if !errors.Is(err, want) || err == nil && ip.String() != "127.0.0.1" {
				t.Errorf("with a name that appears after %v: %v, %v", delay, ip, err)
			}
		})
	}
}

func TestMovedNeedsANewAddressAndAnUnreachableOldOne(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		answer             string // DNS answer after startup; nothing is sent there
		unreachable, moved bool
	}{
		"new address":                     {answer: "127.0.0.2", unreachable: true, moved: true},
		"the old address still works":     {answer: "127.0.0.2"},
		"same address, without a hairpin": {answer: "127.0.0.1", unreachable: true},
		"DNS is down":                     {unreachable: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var lookups atomic.Int32
			enough := make(chan struct{})
			cfg := mortal(config("us-east"))
			if !c.unreachable { // a busy machine may delay some pings
				cfg.Timing.Suspect = 10 * cfg.Timing.Probe
			}
			cfg.Advertise, cfg.AdvertiseIP = "broker.test:0", netip.MustParseAddr("127.0.0.1")
			cfg.cut = func(string) bool { return c.unreachable }
			cfg.Resolver = resolverFunc(func() string {
				if lookups.Add(1) == int32(cfg.Timing.Suspect/cfg.Timing.Probe)+2 {
					close(enough)
				}
				return c.answer
			})
			moved := false
			select {
			case <-start(t, cfg).Moved():
				moved = true
			case <-enough:
			}
			if moved != c.moved {
				t.Errorf("moved is %t after %d lookups", moved, lookups.Load())
			}
		})
	}
}
