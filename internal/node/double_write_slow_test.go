//go:build slow

package node_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// withMode gives the logs of us-east a mode.
func withMode(mode configs.Mode) func(*configs.Config) {
	return func(c *configs.Config) {
		for i := range c.Logs {
			if c.Broker.Elects() {
				c.Logs[i].Mode = mode
			}
		}
	}
}

// startDoubleWrite starts a pair with mode sync. paths has the proxy through which each of its nodes reaches the other.
func startDoubleWrite(t *testing.T, changes ...func(*configs.Config)) (w *deployment, paths map[geo.Region]*lab.Proxy) {
	cfgs := eastAndWest(t, 2)
	paths = map[geo.Region]*lab.Proxy{}
	for _, cfg := range cfgs {
		cfg.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}}
		cfg.Link.Via = map[geo.Region]string{}
		for _, other := range cfgs {
			if other != cfg && other.Broker.Elects() && cfg.Broker.Elects() {
				path := testkit.StartProxy(t, other.Listen.NATS)
				cfg.Link.Via[geo.Region(other.Node)] = path.Addr()
				paths[geo.Region(cfg.Node)] = path
			}
		}
	}
	changes = append(changes, withMode(configs.ModeSync))
	return deploy(t, []geo.Region{"eu-west-1", "us-east-1", "us-east-2"}, cfgs, changes...), paths
}

// awaitDoubleWrite waits until a master shows that all of its logs are open and wait for the slave.
func (w *deployment) awaitDoubleWrite(master geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		status := w.nodes[master].Backend().Local()
		for _, l := range status.Logs {
			if l.Role == api.RoleOrigin && (!l.Copies[0].Master || l.Copies[0].Alone) {
				return fmt.Errorf("%s has the copies %+v; the problems are %+v", l.Stream, l.Copies, status.Findings)
			}
		}
		return nil
	})
}

// awaitAlone waits until a master reports that it is alone for a reason.
func (w *deployment) awaitAlone(master geo.Region, why string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		found := w.nodes[master].Backend().Local().Findings
		if !slices.ContainsFunc(found, func(p api.Problem) bool { return p.Kind == api.ProblemAlone && strings.Contains(p.Text, why) }) {
			return fmt.Errorf("the problems are %+v", found)
		}
		return nil
	})
}

// storedOf returns the entries that a node has in a log of us-east.
func (w *deployment) storedOf(node geo.Region, log geo.LogName) []entry.Entry {
	w.t.Helper()
	return must.Get(w.nodes[node].Held(w.t.Context(), geo.CommitLog{Log: log, Queue: geo.SoleQueue, Origin: "us-east"}))(w.t)
}

// The slave's link is so slow that an acknowledgement which did not wait for it would arrive first.
func TestSlowDoubleWriteCoversEveryWayOfPublishing(t *testing.T) {
	t.Parallel()
	w, paths := startDoubleWrite(t, withRocketMQ)
	master, slave := w.master()
	must.NoError(t, w.createGroup(master, api.CreateGroupRequest{Name: "BILLING", Topic: "orders.rejected", Scope: group.Once, MaxDeliver: 1}))
	w.awaitDoubleWrite(master)
	js := w.client(master)
	producer := must.Get(client.NewProducer(t.Context(), client.ProducerConfig{URL: js.Conn().ConnectedUrl()}))(t)
	defer producer.Close()
	rocketMQ := w.remoting(master)
	paths[slave].Delay(150 * time.Millisecond)

	// check expects the slave to have the master's last entry of a log that matches.
	check := func(way string, log geo.LogName, match func(entry.Entry) bool) {
		t.Helper()
		copied := w.storedOf(slave, log)
		all := slices.DeleteFunc(w.storedOf(master, log), func(e entry.Entry) bool { return !match(e) })
		if len(all) == 0 || len(copied) == 0 || copied[len(copied)-1].Offset < all[len(all)-1].Offset {
			t.Errorf("%s is acknowledged, but the slave has %d entries of %s, without the last of %d that match", way, len(copied), log, len(all))
		}
	}
	body := func(text string) func(entry.Entry) bool {
		return func(e entry.Entry) bool { return string(e.Body) == text }
	}
	const orders = geo.LogName("ORDERS")

	must.Get(publishOnce(js, "plain"))(t)
	check("a NATS message", orders, body("plain"))

	must.Get(producer.ProduceAll(t.Context(), slices.Repeat([]client.Message{{Subject: "orders.created", Body: []byte("batch")}}, 100)))(t)
	check("a batch", orders, body("batch"))

	rocketMQ.send("remoting", "")
	check("a RocketMQ message", orders, body("remoting"))

	position := w.schedule(js, "delayed", schedule.DeliverAfter, "30m")
	check("a delayed message", orders.DelayedLog(), body("delayed"))
	w.awaitOutcome(master, schedule.DropHeader, position, schedule.Dropped)
	check("a drop", orders.DelayedLog(), func(e entry.Entry) bool { return bytes.Contains(e.Body, []byte(schedule.Drop)) })

	position = w.schedule(js, "transaction", schedule.DeliverOn, schedule.OnCommit, schedule.Producer, "shop")
	check("a transactional message", orders.DelayedLog(), body("transaction"))
	w.awaitOutcome(master, schedule.CommitHeader, position, schedule.Sent)
	check("a commit", orders, body("transaction"))

	ack := must.Get(js.Publish(t.Context(), "orders.rejected", []byte("rejected")))(t)
	w.rejectAll(js, "BILLING", 1)
	must.WaitFor(t, startTimeout, "the group passes the dead letter", func() bool { return uint64(w.committed(master)) >= ack.Sequence })
	check("the original of a dead letter", orders.DeadLetterLog(), body("rejected"))
}

func TestSlowDoubleWriteCombinesWithConfirm(t *testing.T) {
	t.Parallel()
	w, paths := startDoubleWrite(t, withConfirm)
	master, slave := w.master()
	w.awaitDoubleWrite(master)
	js := w.client(master)
	paths[slave].Delay(150 * time.Millisecond)
	w.publishConfirmed(js, "both", "eu-west-1")
	if len(w.storedOf(slave, "ORDERS")) != 1 {
		t.Error("the other region's confirmation has replaced the slave's")
	}
	paths[slave].Heal()

	w.stop("eu-west-1")
	w.awaitRefusal(js, "the slave alone")
	w.start("eu-west-1")
	w.await("eu-west-1")

	w.stop(slave)
	w.awaitAlone(master, "is stopped or unreachable")
	w.publishConfirmed(js, "the other region alone", "eu-west-1")
}

// The nodes are restarted one at a time, the slave first.
func TestSlowPairChangesItsModeInPlace(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	sent := 0
	restart := func(node geo.Region, mode configs.Mode) {
		w.stop(node)
		next := *w.cfgs[node]
		next.Logs = slices.Clone(next.Logs)
		withMode(mode)(&next)
		w.cfgs[node] = &next
		w.start(node)
		w.await(node)
		master, slave := w.master()
		sent++
		w.publishID(w.client(master), fmt.Sprint(sent))
		w.inSync(master, slave)
	}
	first, second := w.master()
	restart(second, configs.ModeSync)
	w.failOverTo(second, first)
	restart(first, configs.ModeAsync)
	w.awaitAlone(second, "does not give")
	restart(first, configs.ModeSync)
	w.awaitDoubleWrite(second)
	w.awaitEvent(first, "us-east", "double write is in force in us-east")

	// The queues are recorded in the same note.
	w.mustExecute(second, api.QueuesRequest{Log: "BILLS", Region: "us-east", Queues: 2})
	w.awaitDoubleWrite(second)

	restart(first, configs.ModeAsync)
	w.failOverTo(first, second)
	restart(second, configs.ModeAsync)
	for _, node := range []geo.Region{first, second} {
		w.awaitEntries(node, uint64(sent))
		for _, p := range w.nodes[node].Backend().Local().Findings {
			if p.Kind == api.ProblemAlone || p.Kind == api.ProblemLoss {
				t.Errorf("%s reports %s", node, p.Text)
			}
		}
	}
}
