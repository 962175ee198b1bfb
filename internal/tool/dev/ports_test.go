package dev

import (
	"testing"

	"geomq/internal/sys"
)

// Ports are reserved before any node listens.
func TestConcurrentDeploymentsGetDistinctPorts(t *testing.T) {
	for _, random := range []bool{false, true} {
		var last map[string]listeners
		taken := map[int]bool{}
		for range 3 {
			p := &picker{random: random, last: last, shifted: func(string, int, int) {}}
			own, err := p.node("us-east-1", 0)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { sys.ReleasePort(p.reserved...) }()
			for _, port := range []int{own.NATS, own.Cluster, own.Gossip, own.Admin} {
				if taken[port] {
					t.Errorf("random %t: port %d is taken twice", random, port)
				}
				taken[port] = true
			}
			last = map[string]listeners{"us-east-1": own} // as if all had run before, one after another
		}
	}
}
