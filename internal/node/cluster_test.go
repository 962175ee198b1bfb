package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/cluster"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
)

// newCluster starts us-east with three brokers and eu-west with one. The deployment's maps use the brokers' names in
// place of region names.
func newCluster(t testing.TB, changes ...func(*configs.Config)) (w *deployment, brokers []geo.Region) {
	t.Helper()
	cfgs := eastAndWest(t, 3)
	cfgs[0].Node = "eu-west"
	names := []geo.Region{"eu-west", "us-east-1", "us-east-2", "us-east-3"}
	return deploy(t, names, cfgs, changes...), names[1:]
}

// eastAndWest configures one node in eu-west, followed by the given number in us-east.
func eastAndWest(t testing.TB, brokers int) []*configs.Config {
	cfgs := testkit.Configs(t, lab.Topology{Regions: []geo.Region{"us-east", "eu-west"}, BrokersIn: map[geo.Region]int{"us-east": brokers}})
	return slices.Concat(cfgs[brokers:], cfgs[:brokers])
}

// moveLead makes a broker the leader of a log.
func (w *deployment) moveLead(id geo.CommitLog, to geo.Region) {
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		b := w.nodes[to].Broker()
		if leader, _ := b.KnownLeader(id); leader != string(to) {
			return errors.Join(fmt.Errorf("%s leads %s", leader, id), b.TakeLead(ctx, id))
		}
		return nil
	})
}

// leader returns the node that leads us-east's log.
func (w *deployment) leader(at geo.Region) (leader geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		log, err := w.nodes[at].Broker().Lookup(ctx, orders)
		if err != nil {
			return err
		}
		name, err := log.Leader(ctx)
		if leader = geo.Region(name); err == nil && name == "" {
			err = errors.New("no leader")
		}
		return err
	})
	return leader
}

// A former leader's late update can revoke the allowance of the control log's
// writers and leave the fence in place.
func TestControlLogLeaderRestoresRevokedAllowance(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t)
	control, err := w.nodes[brokers[0]].Broker().Lookup(t.Context(), geo.ControlLog("us-east"))
	if err != nil {
		t.Fatal(err)
	}
	// The leader's first check after it has opened the log always renews the allowance, so revoke it twice.
	for _, text := range []string{"first record", "second record"} {
		if err := control.EndRestore(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.nodes[brokers[0]].Event(testRecord(text, text))
		w.awaitEvent("eu-west", "us-east", text)
	}
}

// Every node's events are recorded, whichever node leads the control log. A fence for one node's full disk ends when
// that node loses leadership.
func TestClusterWithFullDisksAndLostFence(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t)
	for _, name := range brokers {
		w.nodes[name].Event(testRecord("problem of "+string(name), "problem of "+string(name)))
	}
	for _, name := range brokers {
		w.awaitEvent("eu-west", "us-east", "problem of "+string(name))
	}
	last := w.publish(w.client(brokers[0]), 50)
	w.holds("eu-west", orders.Stream(), last)

	// The control log loses the fence that its writers need, as when leadership moves during recovery. It loses it
	// again while the leader restores it.
	control, err := w.nodes[brokers[0]].Broker().Lookup(t.Context(), geo.ControlLog("us-east"))
	if err != nil {
		t.Fatal(err)
	}
	soon, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	for range 2 {
		for fenced := false; !fenced && err == nil; time.Sleep(time.Millisecond) {
			fenced, err = control.Fenced(soon)
		}
		if err == nil {
			err = control.Unfence(soon, []geo.Topic{"nobody.writes.here"})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range brokers {
		w.nodes[name].Event(testRecord("fence seen by "+string(name), "fence seen by "+string(name)))
	}
	for _, name := range brokers {
		w.awaitEvent("eu-west", "us-east", "fence seen by "+string(name))
	}

	// A full disk moves leadership to a broker with free space, without rejecting publishes.
	full := w.leader(brokers[0])
	other := brokers[0]
	if other == full {
		other = brokers[1]
	}
	js := w.client(other)
	w.setFree(full, 3)
	testkit.Await(t, startTimeout, func(context.Context) error {
		if w.leader(other) == full {
			return fmt.Errorf("%s still leads, with a full disk", full)
		}
		return nil
	})
	last = max(last, w.awaitAccepted(js))

	// With all disks full, publishes are rejected until a broker with free space leads.
	for _, name := range brokers {
		w.setFree(name, 3)
	}
	last = max(last, w.awaitRejected(js))
	w.awaitEvent("eu-west", "us-east", "producers are refused")
	full = w.leader(brokers[0])
	if other = brokers[0]; other == full {
		other = brokers[1]
	}
	js = w.client(other)
	for _, name := range brokers {
		if name != full {
			w.setFree(name, 50)
		}
	}
	w.stop(full)
	next := uint64(0)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		ack, err := js.Publish(ctx, "orders.x", []byte("again"), jetstream.WithRetryAttempts(0))
		if err == nil {
			next = ack.Sequence
		}
		return err
	})
	if next <= last {
		t.Errorf("got offset %d after %d", next, last)
	}
	w.holds("eu-west", orders.Stream(), next)
}

// TestLogsOfSeveralBrokers runs several scenarios on one cluster, which takes seconds to start.
func TestLogsOfSeveralBrokers(t *testing.T) {
	parallel.RunInShort(t)
	parallel.Long(t)
	w, brokers := newCluster(t)
	checkFollowerCheckpoints(t, w, brokers)
	checkInterruptedEpoch(t, w, brokers)
	checkOpenLogRestoresCopies(t, w, brokers)
	checkControlLogCopies(t, w, brokers)
}

// checkFollowerCheckpoints checks that followers keep their checkpoints ahead of the log, without polling the broker
// while idle.
func checkFollowerCheckpoints(t *testing.T, w *deployment, brokers []geo.Region) {
	t.Helper()
	js := w.client(brokers[0])
	w.publish(js, 1)
	promised := map[geo.Region]geo.Offset{}
	for _, name := range brokers {
		testkit.Await(t, startTimeout, func(context.Context) error {
			if promised[name] = w.nodes[name].NextEpochStart(orders); promised[name] == 0 {
				return fmt.Errorf("%s has no checkpoint", name)
			}
			return nil
		})
	}
	for range 30 { // more than half of a checkpoint's headroom
		for range 999 {
			if err := js.Conn().Publish("orders.created", nil); err != nil {
				t.Fatal(err)
			}
		}
		w.publish(js, 1)
	}
	for name, before := range promised {
		testkit.Await(t, startTimeout, func(context.Context) error {
			if w.nodes[name].NextEpochStart(orders) <= before {
				return fmt.Errorf("the checkpoint of %s stays at %d", name, before)
			}
			return nil
		})
	}
	// Two brokers polling the ends of this log and the control log would send 27 requests per second.
	const span, maxRate = 3 * time.Second, 20
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		before, err := js.AccountInfo(ctx)
		if err != nil {
			return err
		}
		time.Sleep(span) // brokers exchange their counts twice in this time
		after, err := js.AccountInfo(ctx)
		if err != nil {
			return err
		}
		if asked := float64(after.API.Total-before.API.Total) / span.Seconds(); asked > maxRate {
			return fmt.Errorf("%.0f JetStream requests per second while idle", asked)
		}
		return nil
	})
}

// checkInterruptedEpoch simulates a leader that fenced the log and recorded a new epoch, but did not create its holes.
// No message may be written into them.
func checkInterruptedEpoch(t *testing.T, w *deployment, brokers []geo.Region) {
	t.Helper()
	js := w.client(brokers[0])
	last := geo.Offset(w.publish(js, 50))
	log, err := w.nodes[w.leader(brokers[0])].Broker().Lookup(t.Context(), orders)
	if err != nil {
		t.Fatal(err)
	}
	extent, err := log.Extent(t.Context())
	if err == nil {
		_, err = log.Fence(t.Context())
	}
	next := geo.Epoch{Number: extent.Epochs.Latest().Number + 1, PrevEnd: last, First: last + 1000}
	if err == nil {
		err = log.SetEpochs(t.Context(), append(extent.Epochs, next))
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := geo.Offset(w.awaitAccepted(js)); got < next.First {
		t.Errorf("got offset %d, before the epoch that begins at %d", got, next.First)
	}
	w.holds("eu-west", orders.Stream(), uint64(next.First))
}

// checkOpenLogRestoresCopies simulates copies that were dropped after a power cut while one broker was merely
// disconnected. That broker does not restart, so it never requests a copy.
func checkOpenLogRestoresCopies(t *testing.T, w *deployment, brokers []geo.Region) {
	t.Helper()
	w.awaitCopies(brokers[0], orders, 3)
	w.dropCopies(brokers[0], orders)
	w.awaitCopies(brokers[0], orders, 3)
}

// dropCopies reduces a log to one copy. The leader may restore the others before a query has shown that, so it repeats both.
func (w *deployment) dropCopies(at geo.Region, id geo.CommitLog) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		log, err := w.nodes[at].Broker().Lookup(ctx, id)
		if err != nil {
			return err
		}
		if err := log.KeepCopies(ctx, 1); err != nil {
			return err
		}
		return w.checkCopies(ctx, at, id, 1)
	})
}

func (w *deployment) awaitCopies(at geo.Region, id geo.CommitLog, want int) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error { return w.checkCopies(ctx, at, id, want) })
}

// checkCopies returns an error unless a log has want copies, and every other log at least three.
func (w *deployment) checkCopies(ctx context.Context, at geo.Region, id geo.CommitLog, want int) error {
	held, err := w.nodes[at].Broker().CommitLogs(ctx)
	if err == nil && !slices.ContainsFunc(held, func(h cluster.Held) bool { return h.ID == id }) {
		err = fmt.Errorf("%s is not there", id)
	}
	for _, h := range held {
		behind := slices.ContainsFunc(h.Copies, func(c cluster.Copy) bool { return !c.Leads && !c.InSync })
		if len(h.Copies) != want && h.ID == id || len(h.Copies) < 3 && h.ID != id || behind {
			err = fmt.Errorf("%s is kept by %+v", h.ID, h.Copies)
		}
	}
	return err
}

// checkControlLogCopies checks that every broker gets the other regions' control logs, even if an older version kept
// one copy, and that no record is lost.
func checkControlLogCopies(t *testing.T, w *deployment, brokers []geo.Region) {
	t.Helper()
	control := geo.ControlLog("eu-west")
	w.awaitCopies(brokers[0], control, 3)
	log, err := w.nodes[brokers[0]].Broker().Lookup(t.Context(), control)
	if err != nil {
		t.Fatal(err)
	}
	before, err := log.Extent(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w.nodes["eu-west"].Event(testRecord("while it is copied", "while it is copied"))
	w.awaitEvent(brokers[0], "eu-west", "while it is copied")
	w.awaitCopies(brokers[0], control, 3)
	if now, err := log.Extent(t.Context()); err != nil || now.Entries <= before.Entries {
		t.Errorf("%+v was %+v: %v", now, before, err)
	}
	leader, err := log.Leader(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w.stop(geo.Region(leader))
	w.nodes["eu-west"].Event(testRecord("without a broker", "without a broker"))
	for _, name := range brokers {
		if string(name) != leader {
			w.awaitEvent(name, "eu-west", "without a broker")
		}
	}
}

// After a restart of the whole cluster, nats-server knows only the Raft ID of a broker that has not come back.
func TestStatusNamesABrokerThatIsMissingAfterARestartOfTheCluster(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t)
	for _, name := range brokers {
		w.stop(name)
	}
	w.start(brokers[:2]...)
	for _, at := range brokers[:2] {
		w.await(at)
		var names []geo.Region
		testkit.Await(t, startTimeout, func(context.Context) error {
			names = nil
			for _, c := range w.log(at).Copies {
				names = append(names, geo.Region(c.Node))
			}
			if len(names) != len(brokers) {
				return fmt.Errorf("%s lists the copies %q", at, names)
			}
			return nil
		})
		if slices.Sort(names); !slices.Equal(names, brokers) {
			t.Errorf("%s lists the copies %q, want %q", at, names, brokers)
		}
	}
}
