package gossip

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

var pingKeys = map[string][]byte{"plaintext": nil, "with a key": bytes.Repeat([]byte{7}, 32)}

// TestPing checks that a member and a Responder answer over TCP and UDP, but only to the right name and key.
func TestPing(t *testing.T) {
	t.Parallel()
	for name, key := range pingKeys {
		t.Run(name, func(t *testing.T) {
			member := start(t, keyed(config("us-east"), key))
			name := member.cfg.Self.member()
			instead, err := NewResponder("127.0.0.1:0", name, key)
			if err != nil {
				t.Fatal(err)
			}
			defer instead.Close()
			for what, address := range map[string]string{"member": member.Addr(), "stand-in": instead.Addr()} {
				for _, network := range []string{"tcp", "udp"} {
					if err := pinged(t, network, address, name, key); err != nil {
						t.Errorf("%s over %s: %v", what, network, err)
					}
					expectSilence(t, network, address, "us-east/us-east-1/another", key)
				}
				for _, other := range [][]byte{bytes.Repeat([]byte{8}, 16), pingKeys["plaintext"], pingKeys["with a key"]} {
					if bytes.Equal(other, key) {
						continue
					}
					if err := pinged(t, "tcp", address, name, other); !errors.Is(err, ErrOtherKey) {
						t.Errorf("%s with key %v: %v", what, other, err)
					}
				}
			}
			if err := pinged(t, "udp", member.Addr(), "", key); err != nil {
				t.Errorf("without a member name: %v", err)
			}
			if n := len(member.Nodes()); n != 1 {
				t.Errorf("pings have left %d nodes", n)
			}
		})
	}
}

func TestPingOfNonMembers(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	expectSilence(t, "tcp", silent.Addr().String(), "", nil)
	if err := pinged(t, "tcp", freeAddr(t), "", nil); err == nil || errors.Is(err, ErrSilent) {
		t.Errorf("a closed port: %v", err)
	}
}

// pinged pings a peer that must respond.
func pinged(t *testing.T, network, address, member string, key []byte) error {
	ctx, cancel := context.WithTimeout(t.Context(), must.Bound(time.Second))
	defer cancel()
	return Ping(ctx, network, address, member, key)
}

// expectSilence pings a peer that must not respond. If a slow machine has not even connected in time, it waits longer.
func expectSilence(t *testing.T, network, address, member string, key []byte) {
	t.Helper()
	var err error
	for wait := 300 * time.Millisecond; wait < testTimeout; wait *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), wait)
		err = Ping(ctx, network, address, member, key)
		cancel()
		if !isTimeout(err) {
			break
		}
	}
	if !errors.Is(err, ErrSilent) {
		t.Errorf("ping %q at %s over %s: %v, want no answer", member, address, network, err)
	}
}
