package node_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// pipeline writes a send to a queue for each body at once, and returns the opaque number of the first.
func (c *remotingClient) pipeline(queue int, bodies ...string) (first int32) {
	first = c.opaque + 1
	var frames []byte
	for _, body := range bodies {
		c.opaque++
		fields := remoting.Fields{"b": "orders", "e": fmt.Sprint(queue)}
		frames = (&remoting.Command{Code: remoting.SendMessageV2, Opaque: c.opaque, Fields: fields, Body: []byte(body)}).Append(frames)
	}
	_ = c.conn.SetDeadline(time.Now().Add(startTimeout))
	must.Get(c.conn.Write(frames))(c.t)
	return first
}

func (c *remotingClient) nextResponse() *remoting.Command {
	c.t.Helper()
	response, size, err := remoting.ReadHeader(c.r)
	must.NoError(c.t, err)
	must.Get(io.CopyN(io.Discard, c.r, int64(size)))(c.t)
	return response
}

// wantStored reads the responses to count sends, which must be the only ones to the log.
func (c *remotingClient) wantStored(first int32, count int, firstOffset int64) {
	c.t.Helper()
	for range count {
		r := c.nextResponse()
		if want := firstOffset + int64(r.Opaque-first); r.Code != remoting.Success || r.Fields.Int("queueOffset") != want {
			c.t.Fatalf("the send for offset %d has the response %+v", want, r)
		}
	}
}

func sequenceOf(count int, format string) (bodies []string) {
	for i := range count {
		bodies = append(bodies, fmt.Sprintf(format, i))
	}
	return bodies
}

// With a core subscriber, the messages pass the server, so its max_payload applies.
func TestRocketMQStoresLargeBatchesInOrder(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	js := w.client("us-east")
	bodies := slices.Concat(sequenceOf(1200, "%d"), sequenceOf(20, "%100000d"))
	fields := remoting.Fields{"b": "orders"}
	c.call(remoting.SendBatch, fields, batchOf(bodies...), remoting.Success)
	subscriber := must.Get(js.Conn().SubscribeSync("orders.>"))(t)
	must.NoError(t, js.Conn().Flush())
	c.call(remoting.SendBatch, fields, batchOf(bodies...), remoting.Success)
	for i, body := range bodies {
		if m := must.Get(subscriber.NextMsg(startTimeout))(t); string(m.Data) != body {
			t.Fatalf("the subscriber's message %d is %.20q", i, strings.TrimSpace(string(m.Data)))
		}
	}
	if stored := w.storedBodies("us-east"); !slices.Equal(stored, slices.Concat(bodies, bodies)) {
		t.Errorf("%d messages were sent, and %d are stored, or their order differs", 2*len(bodies), len(stored))
	}
}

// The listener's broker follows the log at first, and then leads it. Each change of the leader refuses sends for a moment.
func TestRocketMQRepeatsRefusedSendsInOrder(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, withRocketMQ)
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	c := w.remoting(brokers[0])
	gate := w.nodes[brokers[0]].Broker().Gate()
	bodies := sequenceOf(100, "%d")
	for _, leader := range []geo.Region{brokers[1], brokers[0]} {
		w.moveLead(id, leader)
		next := c.send("first", "").Fields.Int("queueOffset") + 1

		resume := must.Get(gate.Suspend([]geo.Topic{"orders.>"}))(t)
		first := c.pipeline(0, bodies...)
		c.opaque++
		must.Get(c.conn.Write((&remoting.Command{Code: remoting.UnlockQueues, Opaque: c.opaque}).Append(nil)))(t)
		if r := c.nextResponse(); r.Opaque != c.opaque {
			t.Fatalf("a send to a closed log has the response %+v", r)
		}
		c.opaque--
		c.pipeline(0, bodies...)
		time.AfterFunc(100*time.Millisecond, resume)
		c.wantStored(first, 2*len(bodies), next)
	}
}

func TestRocketMQClosedQueueDoesNotDelayOthers(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		c.Logs[0].Queues = 2
	}, "us-east")
	c := w.remoting("us-east")
	closed := must.Get(w.nodes["us-east"].Broker().Lookup(t.Context(), geo.CommitLog{Log: "ORDERS", Queue: 0, Origin: "us-east"}))(t)
	must.Get(closed.Fence(t.Context()))(t)
	c.pipeline(0, "refused")
	for offset := range int64(3) {
		c.wantStored(c.pipeline(1, "stored"), 1, offset+1)
	}
	if r := c.nextResponse(); r.Code != remoting.Unavailable || !strings.Contains(r.Remark, "temporarily closed") {
		t.Errorf("a send to a closed queue has the response %+v", r)
	}
}

func TestRocketMQSendsFollowTheUsersFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.yaml")
	hash := quickHash(t, "secret")
	write := func(text string) {
		must.NoError(t, os.WriteFile(file, []byte("unlisted: allow\n"+strings.ReplaceAll(text, "HASH", hash)), 0o600))
	}
	const (
		unrestricted = "users: [{name: ann, password: 'HASH'}]\n"
		inTeam       = "users: [{name: ann, password: 'HASH', team: shop}]\nteams: [{name: shop, publish: [%s]}]\n"
	)
	write(unrestricted)
	w := newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		c.UsersFile = file
		c.Gossip.Key = "MDEyMzQ1Njc4OWFiY2RlZg=="
		c.RocketMQ.AccessKeys = []configs.AccessKey{{Key: "key", Secret: "secret", User: "ann"}}
	}, "us-east")
	c := w.remoting("us-east")
	c.key = "key"
	fields := remoting.Fields{"b": "orders"}
	for _, step := range []struct {
		users   string
		allowed bool
	}{
		{unrestricted, true},
		{fmt.Sprintf(inTeam, "payments.>"), false},
		{fmt.Sprintf(inTeam, "orders.>"), true},
		{"users: [{name: ann, password: 'HASH', rights: read}]\n", false},
		{unrestricted, true},
		{"users: [{name: ann, password: 'HASH', rights: none}]\n", false},
	} {
		write(step.users)
		w.nodes["us-east"].Reload(w.cfgs["us-east"], nil)
		testkit.Await(t, startTimeout, func(context.Context) error {
			r := must.Get(c.try(remoting.SendMessageV2, fields, ""))(t)
			if (r.Code == remoting.Success) != step.allowed {
				return fmt.Errorf("with %q, a send has the response %+v", step.users, r)
			}
			return nil
		})
	}
}
