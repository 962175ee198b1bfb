//go:build slow

package node_test

import (
	"fmt"
	"os"
	"testing"

	"geomq/geo"
)

// All brokers of a region are restored from old disks, while another region has more of their control log. New records
// wait until the log is recovered.
func TestSlowControlLogIsNotWrittenDuringRecovery(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, longOpenWait(t))
	restore := w.snapshotDisks(brokers)
	for i := range 20 {
		w.nodes[brokers[0]].Event(testRecord(fmt.Sprint("before ", i), fmt.Sprint("before ", i)))
	}
	w.awaitEvent("eu-west", "us-east", "before 19")
	restore()
	w.start(brokers...)
	for _, name := range brokers {
		w.nodes[name].Event(testRecord("after "+string(name), "after "+string(name)))
	}
	w.awaitRecovering(brokers...)
	w.start("eu-west")
	for _, name := range brokers {
		w.await(name)
		w.awaitEvent("eu-west", "us-east", "after "+string(name))
	}
	w.awaitEvent(brokers[0], "us-east", "before 19")
}

// snapshotDisks restarts a cluster and eu-west, and copies the cluster's data directories meanwhile. restore stops all nodes,
// and gives the cluster those copies.
//
// The broker that stops last can have an uncommitted record in its Raft log. If the cluster discarded that record and its
// copies committed it, they would diverge. That broker therefore restarts with only one other, and wins the election.
func (w *deployment) snapshotDisks(brokers []geo.Region) (restore func()) {
	w.stop("eu-west")
	for _, name := range brokers {
		w.stop(name)
	}
	for _, name := range brokers {
		if err := os.CopyFS(w.cfgs[name].Data+"-old", os.DirFS(w.cfgs[name].Data)); err != nil {
			w.t.Fatal(err)
		}
	}
	w.start(brokers[1], brokers[2], "eu-west")
	w.nodes[brokers[2]].Event(testRecord("elected", "elected"))
	w.awaitEvent("eu-west", "us-east", "elected")
	w.start(brokers[0])
	return func() {
		w.stopAll()
		for _, name := range brokers {
			w.cfgs[name].Data += "-old"
		}
	}
}
