package node_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// remount makes the volumes of stopped nodes look as if they had been mounted again.
func (w *deployment) remount(nodes ...geo.Region) {
	for _, name := range nodes {
		path := filepath.Join(w.cfgs[name].Data, "running")
		var marker map[string]json.RawMessage
		must.NoError(w.t, json.Unmarshal(must.Get(checkpoint.Load(path))(w.t), &marker))
		marker["mount"] = json.RawMessage(`"an earlier mount"`)
		must.NoError(w.t, checkpoint.Save(path, must.Get(json.Marshal(marker))(w.t)))
	}
}

// snapshot copies the volumes of stopped nodes. revert puts them back in place, where they keep their identity.
func (w *deployment) snapshot(label string, nodes ...geo.Region) (revert func()) {
	for _, name := range nodes {
		data := w.cfgs[name].Data
		must.NoError(w.t, os.CopyFS(data+"-"+label, os.DirFS(data)))
	}
	return func() {
		for _, name := range nodes {
			data := w.cfgs[name].Data
			must.NoError(w.t, os.Rename(filepath.Join(data, "identity"), filepath.Join(data+"-"+label, "identity")))
			must.NoError(w.t, os.RemoveAll(data))
			must.NoError(w.t, os.Rename(data+"-"+label, data))
		}
	}
}

func TestRevertedVolumeReusesNoOffset(t *testing.T) {
	parallel.Long(t)
	checkRevertedVolumes(t, newDeployment(t, longOpenWait(t), "us-east", "eu-west"), "us-east")
}

func TestRevertedClusterReusesNoOffset(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t, longOpenWait(t))
	checkRevertedVolumes(t, w, brokers...)
}

// The master and its slave are a majority of the voters, so they elect a master by their outdated votes.
func TestRevertedPairReusesNoOffset(t *testing.T) {
	parallel.Long(t)
	w := newPairDeployment(t)
	pair := []geo.Region{"us-east-1", "us-east-2"}
	publish := func() uint64 {
		_, js := dialGateway(t, w.cfgs["us-east-1"].Listen.Gateway)
		return w.awaitAccepted(js)
	}
	stop := func() {
		master, slave := w.master()
		w.stop(slave)
		w.stop(master)
	}
	first := publish()
	w.holds("eu-west-1", orders.Stream(), first)
	stop()
	revert := w.snapshot("old", pair...)
	w.remount(pair...)
	w.start(pair...)
	used := publish()
	if must.Timed() && geo.Offset(used-first) > geo.GrowthBound(0) { // a slow region counts as unreachable
		t.Errorf("on its original volumes, the log continues at offset %d after %d", used, first)
	}
	w.holds("eu-west-1", orders.Stream(), used)

	w.stop("eu-west-1")
	stop()
	revert()
	w.remount(pair...)
	w.start(pair...)
	if next := publish(); next <= used {
		t.Fatalf("on reverted volumes, the log continues at offset %d, but had reached %d", next, used)
	}
}

// checkRevertedVolumes mounts the volumes of us-east again, first as they were, and then reverted while eu-west is down.
func checkRevertedVolumes(t *testing.T, w *deployment, nodes ...geo.Region) {
	stop := func() {
		for _, name := range nodes {
			w.stop(name)
		}
	}
	startAndPublish := func() uint64 {
		w.start(nodes...)
		for _, name := range nodes {
			w.await(name)
		}
		return w.awaitAccepted(w.client(nodes[0]))
	}
	w.publish(w.client(nodes[0]), 100)
	w.holds("eu-west", orders.Stream(), 100)
	stop()
	revert := w.snapshot("old", nodes...)
	w.remount(nodes...)
	if next := startAndPublish(); next != 101 {
		t.Fatalf("on its original volumes, the log continues at offset %d", next)
	}
	used := w.publish(w.client(nodes[0]), 99)
	w.holds("eu-west", orders.Stream(), used)

	w.stop("eu-west")
	stop()
	revert()
	w.remount(nodes...)
	for _, name := range nodes {
		w.cfgs[name].Broker.OpenWait = 2 * time.Second
	}
	next := startAndPublish()
	if next <= used {
		t.Fatalf("on reverted volumes, the log continues at offset %d, but had reached %d", next, used)
	}
	w.start("eu-west")
	w.await("eu-west")
	w.holds("eu-west", orders.Stream(), next)
}

// The snapshot has a message that was deleted later. Only eu-west knows that.
func TestRevertedOriginServesNoDeletedMessage(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	w.publish(w.client("us-east"), 20)
	w.holds("eu-west", orders.Stream(), 20)
	w.stop("us-east")
	revert := w.snapshot("old", "us-east")
	w.start("us-east")
	w.await("us-east")
	wantOutcome(t, 1)(w.delete(one(7)))
	w.awaitDeletions("eu-west", 1)
	w.stop("eu-west")
	w.stop("us-east")
	revert()
	w.remount("us-east")
	w.start("us-east")
	w.awaitRecovering("us-east")
	js := w.client("us-east")
	part := must.Get(js.Stream(t.Context(), orders.Stream()))(t)
	if _, err := part.GetMsg(t.Context(), 7); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("a get of the deleted message during recovery returns %v", err)
	}
	if _, err := js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy}); err == nil {
		t.Error("a consumer can read the log during recovery")
	}
	w.start("eu-west")
	w.await("us-east")
	must.Get(part.GetMsg(t.Context(), 6))(t)
	if _, err := part.GetMsg(t.Context(), 7); !errors.Is(err, jetstream.ErrMsgNotFound) {
		t.Errorf("a get of the deleted message returns %v", err)
	}
}

// A snapshot of a cluster can end with entries that the cluster discarded. To produce such entries here, the cluster is first
// reverted in a way that it cannot notice.
func TestRestoredClusterYieldsToItsReplica(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t, longOpenWait(t))
	restart := func(change func(), others ...geo.Region) {
		for _, name := range brokers {
			w.stop(name)
		}
		change()
		w.start(append(others, brokers...)...)
		for _, name := range brokers {
			w.await(name)
		}
	}
	w.publish(w.client(brokers[0]), 100)
	w.holds("eu-west", orders.Stream(), 100)
	w.stop("eu-west")
	var revertToCommitted, revertToDiscarded func()
	restart(func() { revertToCommitted = w.snapshot("committed", brokers...) })
	w.publish(w.client(brokers[0]), 5)
	restart(func() {
		revertToDiscarded = w.snapshot("discarded", brokers...)
		revertToCommitted()
	}, "eu-west")
	used := w.publish(w.client(brokers[0]), 100)
	w.holds("eu-west", orders.Stream(), used)

	restart(func() {
		revertToDiscarded()
		w.remount(brokers...)
	})
	next := w.awaitAccepted(w.client(brokers[0]))
	w.holds("eu-west", orders.Stream(), next)
	if offsets := w.awaitEqual(brokers[0], "eu-west"); used != 200 || !slices.Equal(offsets[:200], upTo(200)) {
		t.Errorf("the log has the offsets %v, and had reached %d", offsets, used)
	}
	saved := slices.DeleteFunc(w.ledger(brokers[0]), func(r api.LedgerRecord) bool { return r.Log != orders.Stream() })
	if len(saved) != 5 {
		t.Errorf("the ledger has %v, want the five discarded entries", saved)
	}
}

// A rebuild removes the stream, which ends the recovery at its leader. Another broker must then create it again.
func TestClusterCreatesLogThatARecoveryHasRemoved(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t, longOpenWait(t))
	w.holds("eu-west", orders.Stream(), w.publish(w.client(brokers[0]), 10))
	w.stop("eu-west")
	for _, name := range brokers {
		w.stop(name)
	}
	w.remount(brokers...)
	w.start(brokers...)
	w.awaitRecovering(brokers...)
	must.NoError(t, w.nodes[brokers[0]].Broker().RemoveOrigin(t.Context(), orders))
	w.start("eu-west")
	w.holds("eu-west", orders.Stream(), w.awaitAccepted(w.client(brokers[0])))
	if offsets := w.awaitEqual(brokers[0], "eu-west"); !slices.Equal(offsets[:10], upTo(10)) {
		t.Errorf("the log has the offsets %v", offsets)
	}
}

// awaitCaughtUp waits until a node has recorded that its directory has every log of its region.
func (w *deployment) awaitCaughtUp(node geo.Region) {
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		marker, err := checkpoint.Load(filepath.Join(w.cfgs[node].Data, "running"))
		if err == nil && bytes.Contains(marker, []byte(`"remounted"`)) {
			return errors.New("it has not caught up")
		}
		return err
	})
}
