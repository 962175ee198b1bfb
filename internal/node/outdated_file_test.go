package node_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

const keptEntries = 20

// currentFile and outdatedFile differ in each kind of setting that deletes data.
func currentFile(c *configs.Config) {
	c.Logs = []configs.Log{
		{Name: "ORDERS", Topics: []geo.Topic{"orders.>", "refunds.>"}, View: true, SlaveReads: c.Broker.Elects()},
		{Name: "BILLS", Topics: []geo.Topic{"bills.>", "credits.>"}, Queues: 2},
	}
}

func outdatedFile(c *configs.Config) {
	c.Logs = []configs.Log{
		{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Retention: configs.Retention{MaxEntries: 5, MaxAge: time.Hour}, SlaveReads: c.Broker.Elects()},
		{Name: "BILLS", Topics: []geo.Topic{"bills.>"}, Queues: 2},
	}
}

// awaitStream waits until a node's stream satisfies ok.
func (w *deployment) awaitStream(at geo.Region, name string, ok func(*jetstream.StreamInfo) bool) {
	w.t.Helper()
	js := w.client(at)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		stream, err := js.Stream(ctx, name)
		if err != nil {
			return err
		}
		if info := stream.CachedInfo(); !ok(info) {
			return fmt.Errorf("%s at %s has %d entries, the limit %d and the subjects %v", name, at, info.State.Msgs, info.Config.MaxMsgs, info.Config.Subjects)
		}
		return nil
	})
}

// checkNothingWasRemoved checks that a node with the outdated file reports it, accepts all topics, and has all entries.
func (w *deployment) checkNothingWasRemoved(at geo.Region, view jetstream.Stream) {
	w.t.Helper()
	js := w.client(at)
	publishEventually(w.t.(*testing.T), js, "orders.created")
	w.awaitStream(at, "ORDERS@us-east", func(info *jetstream.StreamInfo) bool {
		if info.State.FirstSeq != 1 || info.Config.MaxAge != 0 {
			w.t.Fatalf("the log begins at %d, and has the age limit %s", info.State.FirstSeq, info.Config.MaxAge)
		}
		return true
	})
	publishEventually(w.t.(*testing.T), js, "refunds.made")
	publishEventually(w.t.(*testing.T), js, "credits.made")
	w.awaitStream(at, "ORDERS@all", func(info *jetstream.StreamInfo) bool {
		return view == nil || info.Created.Equal(view.CachedInfo().Created)
	})
	w.awaitConfigProblem(at, "logs[ORDERS].retention, logs[ORDERS].topics, logs[ORDERS].view, logs[BILLS].topics is not in effect")
	critical := func(p api.Problem) bool { return p.Kind == api.ProblemConfiguration && p.Grave }
	if findings := w.nodes[at].Backend().Local().Findings; !slices.ContainsFunc(findings, critical) {
		w.t.Errorf("the outdated file is no critical problem: %+v", findings)
	}
}

func hasOutdatedSettings(info *jetstream.StreamInfo) bool {
	return info.State.Msgs == 5 && slices.Equal(info.Config.Subjects, []string{"orders.>"})
}

// The broker was down while the others got the current file, so it knows nothing about that when it starts.
func TestOutdatedFileOfOneBrokerDeletesNothing(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, outdatedFile, func(c *configs.Config) { c.Logs[0].View = true }) // only a complete cluster can create the view
	forgotten := brokers[2]
	w.awaitStream(forgotten, "ORDERS@all", func(*jetstream.StreamInfo) bool { return true })
	w.stop(forgotten)
	w.restart(currentFile, brokers[:2]...)
	w.publishOrders(brokers[0], keptEntries)
	w.awaitStream(brokers[0], "ORDERS@all", func(info *jetstream.StreamInfo) bool { return info.State.Msgs == keptEntries })
	view, err := w.client(brokers[0]).Stream(t.Context(), "ORDERS@all")
	if err != nil {
		t.Fatal(err)
	}

	w.cfgs[forgotten].Logs[0].View = false
	w.start(forgotten)
	w.await(forgotten)
	w.checkNothingWasRemoved(forgotten, view)
	w.moveLead(geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}, forgotten)
	w.restart(outdatedFile, brokers[0])
	w.checkNothingWasRemoved(forgotten, view)

	w.restart(outdatedFile, brokers[1])
	w.awaitStream(forgotten, "ORDERS@us-east", hasOutdatedSettings)
	for _, broker := range brokers {
		w.awaitConfigProblem(broker, "")
	}
}

func TestOutdatedFileOfNewMasterDeletesNothingUntilItIsReloaded(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t, currentFile)
	master, slave := w.master()
	w.publishOrders(master, keptEntries)
	w.holds(slave, "ORDERS@us-east", keptEntries)

	w.restart(outdatedFile, slave)
	w.inSync(master, slave)
	w.stop(master)
	w.checkNothingWasRemoved(slave, nil)
	w.awaitConfigProblem(slave, fmt.Sprintf("reload %s to apply its file without %s", slave, master))

	w.reload(outdatedFile, slave)
	w.awaitStream(slave, "ORDERS@us-east", hasOutdatedSettings)
	w.awaitConfigProblem(slave, "")
}

func TestShorterRetentionTakesEffectWithTheLastReload(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	w.publishOrders(brokers[0], keptEntries)
	shorter := func(c *configs.Config) { c.Logs[0].Retention.MaxEntries = 5 }
	for _, broker := range brokers[:2] {
		w.reload(shorter, broker)
		w.awaitConfigProblem(broker, "logs[ORDERS].retention is not in effect")
	}
	w.awaitStream(brokers[0], "ORDERS@us-east", func(info *jetstream.StreamInfo) bool { return info.State.Msgs == keptEntries })
	w.reload(shorter, brokers[2])
	w.awaitStream(brokers[0], "ORDERS@us-east", func(info *jetstream.StreamInfo) bool { return info.State.Msgs == 5 })
}

func TestBrokerWhoseFileOmitsALogStillAcceptsItsPublishes(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, func(c *configs.Config) { c.Logs = append(c.Logs, payments) })
	forgotten := brokers[2]
	publishEventually(t, w.client(forgotten), "payments.made")

	w.restart(withoutPayments, forgotten)
	w.awaitConfigProblem(forgotten, "does not give us-east the log PAYMENTS")
	publishEventually(t, w.client(forgotten), "payments.made")
	w.holds("eu-west", "PAYMENTS@us-east", 2)
}

func withoutPayments(c *configs.Config) {
	c.Logs = slices.DeleteFunc(slices.Clone(c.Logs), func(l configs.Log) bool { return l.Name == payments.Name })
}

func TestBrokerWhoseFileOmitsALogKeepsItsView(t *testing.T) {
	t.Parallel()
	viewed := payments
	viewed.View = true
	w, brokers := newCluster(t, func(c *configs.Config) { c.Logs = append(c.Logs, viewed) })
	forgotten := brokers[2]
	publishEventually(t, w.client(brokers[0]), "payments.made")
	var created time.Time
	w.awaitStream(brokers[0], "PAYMENTS@all", func(info *jetstream.StreamInfo) bool {
		created = info.Created
		return info.State.Msgs > 0
	})

	w.restart(withoutPayments, forgotten)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := w.nodes[forgotten].Backend().Purge(ctx, api.PurgeRequest{Log: "PAYMENTS@us-east", Before: 2}, ignoreSteps)
		return err
	})
	w.awaitStream(brokers[0], "PAYMENTS@all", func(info *jetstream.StreamInfo) bool {
		if !info.Created.Equal(created) {
			t.Fatal("the view was deleted and created again")
		}
		return true
	})
}

func TestMasterWhoseFileOmitsALogHandsOver(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t, func(c *configs.Config) { c.Logs = append(c.Logs, payments) })
	current, forgotten := w.master()
	publishEventually(t, w.client(current), "payments.made")
	w.restart(withoutPayments, forgotten)
	w.inSync(current, forgotten)

	w.stop(current)
	publishEventually(t, w.client(forgotten), "orders.created") // without the other node, it is master
	w.start(current)
	w.await(current)
	publishEventually(t, w.client(current), "payments.made")
}
