//go:build slow

package node_test

import (
	"testing"

	"geomq/configs"
	"geomq/geo"
)

// The gossip key of a three-broker cluster is rotated in three rounds, with one broker restarted after each.
func TestSlowGossipKeyRotationInCluster(t *testing.T) {
	old, next := newKey(), newKey()
	w, brokers := newCluster(t, func(c *configs.Config) { c.Gossip.Key = old })
	all := append([]geo.Region{"eu-west"}, brokers...)
	producer, replica := w.write("orders", brokers...), w.follow("eu-west", "ORDERS")
	for i, keys := range [][]configs.GossipKey{{old, next}, {next, old}, {next}} {
		for _, name := range all {
			w.reload(func(c *configs.Config) { c.Gossip.Key, c.Gossip.OtherKeys = keys[0], keys[1:] }, name)
			producer.more(50)
		}
		w.restart(func(*configs.Config) {}, brokers[i])
		producer.more(50)
	}
	for _, name := range all {
		w.awaitConfigProblem(name, "")
	}
	sent := producer.stop()
	replica.await(sent[len(sent)-50:])
}
