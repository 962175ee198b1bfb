package node_test

import (
	"crypto/rand"
	"encoding/base64"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node"
	"geomq/internal/testkit"
)

func newKey() configs.GossipKey {
	key := make([]byte, 32)
	rand.Read(key)
	return configs.GossipKey(base64.StdEncoding.EncodeToString(key))
}

// measureStall measures the longest time without progress until the returned function is called.
func measureStall(progress func() int) (longest func() time.Duration) {
	ended, worst := make(chan struct{}), time.Duration(0)
	var watching sync.WaitGroup
	watching.Go(func() {
		ticker := time.NewTicker(10 * time.Millisecond)
		defer ticker.Stop()
		for at, since := -1, time.Now(); ; {
			select {
			case <-ended:
				return
			case <-ticker.C:
			}
			if now := progress(); now != at {
				at, since = now, time.Now()
			}
			worst = max(worst, time.Since(since))
		}
	})
	return func() time.Duration { close(ended); watching.Wait(); return worst }
}

// The gossip key is rotated in three rounds of reloads, one region at a time. Links and a group keep working, and the
// old key is rejected afterwards.
func TestGossipKeyRotation(t *testing.T) {
	t.Parallel()
	old, next := newKey(), newKey()
	w := newDeployment(t, func(c *configs.Config) { c.Gossip.Key = old }, "us-east", "eu-west", "ap-south")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	did := &work{done: map[string][]geo.Region{}}
	for region := range w.nodes {
		w.join(region, "BILLING", did)
	}
	producer, replica := w.write("orders", "us-east"), w.follow("ap-south", "ORDERS")
	producer.more(100)
	linked := measureStall(func() int { replica.mu.Lock(); defer replica.mu.Unlock(); return len(replica.seen) })
	grouped := measureStall(did.count)
	for _, keys := range [][]configs.GossipKey{{old, next}, {next, old}, {next}} {
		for region := range w.nodes {
			w.reload(func(c *configs.Config) { c.Gossip.Key, c.Gossip.OtherKeys = keys[0], keys[1:] }, region)
			producer.more(30)
			w.awaitConfigProblem(region, "")
		}
	}
	producer.more(100)
	t.Logf("longest stalls: link %s, group %s, producer %s", linked(), grouped(), producer.waited())
	replica.await(producer.stop())

	for key, passes := range map[configs.GossipKey]bool{old: false, next: true} {
		nc, err := testkit.Connect("nats://"+w.cfgs["us-east"].Listen.NATS, nats.UserInfo(access.Link, node.LinkPasswordOf(key)))
		if (err == nil) != passes {
			t.Errorf("link accepted with the old key: %v; with the new key: %v, %v", !passes, passes, err)
		}
		if nc != nil {
			nc.Close()
		}
	}
	w.restart(func(*configs.Config) {}, "us-east")
	producer = w.write("orders", "us-east")
	producer.more(100)
	replica.await(producer.stop())
	if err := w.tryPublish("eu-west"); err != nil {
		t.Error(err)
	}
	w.holds("us-east", "ORDERS@eu-west", 1)
	w.awaitConfigProblem("us-east", "")
}
