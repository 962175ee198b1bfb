package node_test

import (
	"slices"
	"testing"

	"geomq/internal/admin/api"
	"geomq/internal/testkit/parallel"
)

// A recovered log stays fenced while it is retired or its disks are full. A follower that restarts meanwhile becomes ready
// all the same, and the log stays closed until the reason has gone.
func TestFollowerOfAFencedLogBecomesReady(t *testing.T) {
	retire := func(w *deployment, undo bool) {
		w.mustExecute("us-east-1", api.RetireRequest{Log: "ORDERS", Region: "us-east", Undo: undo})
	}
	setFree := func(w *deployment, percent uint64) {
		for name := range w.nodes {
			w.setFree(name, percent)
		}
	}
	for name, fence := range map[string]struct{ set, clear func(*deployment) }{
		"retired":    {func(w *deployment) { retire(w, false) }, func(w *deployment) { retire(w, true) }},
		"full disks": {func(w *deployment) { setFree(w, 3) }, func(w *deployment) { setFree(w, 50) }},
	} {
		t.Run(name, func(t *testing.T) {
			parallel.Long(t)
			w, brokers := newCluster(t)
			js := w.client(brokers[0])
			last := w.publish(js, 10)
			fence.set(w)
			last = max(last, w.awaitRejected(js))

			leader := slices.Index(brokers, w.leader(brokers[0]))
			follower := brokers[(leader+1)%len(brokers)]
			w.stop(follower)
			w.start(follower)
			w.await(follower)
			if w.tryPublish(follower) == nil {
				t.Errorf("the log accepts messages after the restart of %s", follower)
			}

			fence.clear(w)
			if next := w.awaitAccepted(w.client(follower)); next <= last {
				t.Errorf("got offset %d after %d", next, last)
			}
		})
	}
}
