package node_test

import (
	"os"
	"testing"
)

// The origin loses its disk and an operator opens its log without the replica. Its next recovery finds the replica's old entries.
func TestRecoveryWarnsOfAReplicaThatDiffers(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	w.publish(w.client("us-east"), 20)
	w.holds("eu-west", orders.Stream(), 20)
	w.stop("eu-west")
	w.stop("us-east")
	cfg := w.cfgs["us-east"]
	cfg.Data += "-empty"
	w.start("us-east")
	w.awaitRecovering("us-east")
	w.openRegion("us-east")
	w.publish(w.client("us-east"), 5)
	w.stop("us-east")

	// A copied data directory makes the recovery wait for the replica's answer.
	if err := os.CopyFS(cfg.Data+"-copy", os.DirFS(cfg.Data)); err != nil {
		t.Fatal(err)
	}
	cfg.Data += "-copy"
	w.start("us-east", "eu-west")
	w.await("us-east")
	w.awaitEvent("us-east", "us-east", "ORDERS@us-east in eu-west ")
}
