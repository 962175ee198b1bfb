package node_test

import (
	"testing"
	"time"

	"geomq/internal/admin/api"
)

// A replica that is paused for disk space reports its lag, also after a restart has lost the time of the pause.
func TestPausedReplicaReportsLag(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	w.holds("eu-west", "ORDERS@us-east", w.publish(js, 100))
	w.awaitLink("eu-west", func(l api.Link) bool { return streaming(l) && l.LagSeconds != nil && *l.LagSeconds < 1 })
	w.setFree("eu-west", 8)
	w.awaitLink("eu-west", func(l api.Link) bool { return !streaming(l) })
	w.publish(js, 1)
	began := time.Now()
	behind := func(l api.Link) bool {
		truth := time.Since(began).Seconds()
		if l.LagSeconds != nil && *l.LagSeconds < truth-0.1 { // the sample was taken slightly earlier
			t.Errorf("the lag is %.1f s, but the link reports %.1f", truth, *l.LagSeconds)
		}
		return l.LagSeconds != nil && *l.LagSeconds < truth+1.5 && truth > 2
	}
	w.awaitLink("eu-west", behind)
	w.stop("eu-west")
	w.start("eu-west")
	w.await("eu-west")
	w.awaitLink("eu-west", behind)
	w.setFree("eu-west", 50)
	w.awaitLink("eu-west", func(l api.Link) bool { return streaming(l) && l.LagSeconds != nil && *l.LagSeconds < 1 })
}
