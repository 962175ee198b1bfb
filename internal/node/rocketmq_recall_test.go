package node_test

import (
	"fmt"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// sendTimed sends a message with a fixed UNIQ_KEY, and returns the fields of a request that recalls it.
func (c *remotingClient) sendTimed(body string, seconds, born int) remoting.Fields {
	c.t.Helper()
	properties := fmt.Sprintf("UNIQ_KEY\x01ID\x02TIMER_DELAY_SEC\x01%d\x02", seconds)
	fields := remoting.Fields{"a": "shop", "b": "orders", "g": fmt.Sprint(born), "i": properties}
	response := c.call(remoting.SendMessageV2, fields, body, remoting.Success)
	return remoting.Fields{"recallHandle": response.Fields["recallHandle"]}
}

func TestRocketMQRecallCancelsAllSends(t *testing.T) {
	t.Parallel()
	both := []geo.Region{"us-east", "eu-west"}
	w := newDeployment(t, withRocketMQ, both...)
	w.awaitDelayedLinks("us-east", "eu-west")
	us, eu := w.remoting("us-east"), w.remoting("eu-west")
	us.sendTimed("other body", 600, 1)
	us.sendTimed("a", 601, 1)
	us.sendTimed("a", 600, 1)
	eu.sendTimed("a", 600, 2)
	recall := us.sendTimed("a", 600, 3)
	us.sendTimed("a", 600, 4)
	w.awaitPending(6, both...)
	eu.sendTimed("a", 600, 5)
	us.call(remoting.RecallMessage, recall, "", remoting.Success)
	w.awaitPending(2, both...)

	us.sendTimed("a", 600, 6)
	eu.sendTimed("a", 600, 1) // from a client whose clock is behind
	us.sendTimed("resent", 1, 1)
	eu.sendTimed("resent", 1, 2)
	w.holds("us-east", "ORDERS@eu-west", 2)
	w.holds("eu-west", "ORDERS@us-east", 2)
	w.awaitPending(4, both...)
	w.wantPublished([]string{"link", "link", "resent", "resent"}, both...)
}

func TestRocketMQRecallCancelsASendInAnUnreachableRegion(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		c.Failover.Takeover = configs.TakeoverManual // a drop then needs no majority
	}, "us-east", "eu-west")
	w.awaitDelayedLinks("us-east", "eu-west")
	w.stop("eu-west")
	w.remoting("us-east").sendTimed("a", 600, 1)
	w.stop("us-east")
	w.startAndAwaitReady("eu-west")
	w.schedule(w.client("eu-west"), "stays", "Deliver-After", "30m")
	w.schedule(w.client("eu-west"), "due", "Deliver-After", "0s")
	w.holds("eu-west", "ORDERS@eu-west", 2) // it no longer waits for us-east
	eu := w.remoting("eu-west")
	eu.call(remoting.RecallMessage, eu.sendTimed("a", 600, 2), "", remoting.Success)
	w.startAndAwaitReady("us-east")
	w.schedule(w.client("us-east"), "stays", "Deliver-After", "30m")
	w.schedule(w.client("us-east"), "due", "Deliver-After", "0s")
	w.holds("eu-west", "ORDERS@us-east", 2)
	w.awaitPending(2, "us-east", "eu-west")
}
