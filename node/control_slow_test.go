//go:build slow

package node_test

import (
	"fmt"
	"os"
	"testing"
)

// All brokers of a region are restored from old disks, while another region has more of their control log. New records
// wait until the log is recovered.
func TestSlowControlLogIsNotWrittenDuringRecovery(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, longOpenWait(t))
	w.stopAll()
	for _, name := range brokers {
		if err := os.CopyFS(w.cfgs[name].Data+"-old", os.DirFS(w.cfgs[name].Data)); err != nil {
			t.Fatal(err)
		}
	}
	w.start(append(brokers, "eu-west")...)
	for i := range 20 {
		w.nodes[brokers[0]].Event(testRecord(fmt.Sprint("before ", i), fmt.Sprint("before ", i)))
	}
	w.awaitEvent("eu-west", "us-east", "before 19")
	w.stopAll()
	for _, name := range brokers {
		w.cfgs[name].Data += "-old"
	}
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
