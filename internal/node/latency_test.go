package node_test

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
)

var latencySamples = regexp.MustCompile(`(?m)^geomq_publish_latency_seconds_count\{log="ORDERS",region="us-east"\} [1-9]`)

func (w *deployment) hasLatencySample(name geo.Region) (bool, error) {
	text, err := lab.Get(w.t.Context(), http.DefaultClient, w.nodes[name].Admin()+"/metrics")
	return latencySamples.Match(text), err
}

// awaitLatencySample publishes at a node until the node that measures reports a sample.
func (w *deployment) awaitLatencySample(at geo.Region, measures func() geo.Region) {
	w.t.Helper()
	js := w.client(at)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		awaitAck(w.t, js, startTimeout)
		name := measures()
		sampled, err := w.hasLatencySample(name)
		if err == nil && !sampled {
			err = fmt.Errorf("%s reports no publish latency", name)
		}
		return err
	})
}

func TestPublishLatencyWithGroupCommit(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, func(cfg *configs.Config) { cfg.Logs[0].Flush = configs.FlushSync }, "us-east")
	if sampled, err := w.hasLatencySample("us-east"); sampled || err != nil {
		t.Errorf("the node's own requests were sampled: %v, %v", sampled, err)
	}
	w.awaitLatencySample("us-east", func() geo.Region { return "us-east" })
}

func TestPublishLatencyFollowsLeader(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t)
	first := w.leader(brokers[0])
	other := brokers[slices.IndexFunc(brokers, func(name geo.Region) bool { return name != first })]
	w.awaitLatencySample(other, func() geo.Region { return w.leader(other) })
	w.stop(first)
	w.awaitLatencySample(other, func() geo.Region {
		if leader := w.leader(other); leader != first {
			return leader
		}
		return other
	})
}
