//go:build slow

package node_test

import (
	"testing"

	"geomq/geo"
)

func TestSlowErasureReachesSlavesAndFollowers(t *testing.T) {
	t.Parallel()
	for topology, brokers := range map[string]int{"master and slave": 2, "cluster": 3} {
		for _, removal := range []string{"subject", "offsets"} {
			t.Run(topology+"/"+removal, func(t *testing.T) {
				t.Parallel()
				w, usEast, writer := newMixedDeployment(t, brokers, enableCopies)
				w.checkErasure(writer(), removal, append([]geo.Region{"eu-west", "tokyo"}, usEast...)...)
			})
		}
	}
}
