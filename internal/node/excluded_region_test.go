package node_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"geomq/broker/log/logdef"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/testkit"
)

// A region that is excluded from a log, but misconfigured to hold it, is denied by the origin and by other holders, and
// reports it.
func TestExcludedRegionIsDeniedLog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		quickFailover(c)
		if c.Region != "ap-south" {
			c.Logs[0].Regions = []geo.Region{"us-east", "eu-west"}
		}
	}, "us-east", "eu-west", "ap-south")
	if err := w.tryPublish("us-east"); err != nil {
		t.Fatal(err)
	}
	w.holds("eu-west", "ORDERS@us-east", 1)
	w.denied("us-east")

	// A replica that an earlier version allowed can be removed.
	log := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	if _, err := w.nodes["ap-south"].Broker().OpenReplica(t.Context(), logdef.ReplicaConfig{ID: log}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.removeLog("ap-south", api.RemoveLogRequest{Log: "ORDERS@us-east"}); err != nil {
		t.Errorf("remove the excluded replica: %v", err)
	}

	w.stop("us-east")
	w.denied("eu-west")
	if _, err := w.client("ap-south").Stream(t.Context(), "ORDERS@us-east"); err == nil {
		t.Error("an excluded region holds a replica")
	}
	for _, problem := range assess.Assess(w.nodes["ap-south"].Backend().Local()).Troubles {
		if problem.Kind == api.ProblemLink && problem.Log == "ORDERS@us-east" && strings.Contains(problem.Text, "remove ap-south from the log's regions") {
			return
		}
	}
	t.Error("the region does not report the denial")
}

// denied waits until a region denies ap-south the log of us-east.
func (w *deployment) denied(by geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		for _, l := range w.nodes["ap-south"].Links() {
			if l.Origin == "us-east" && l.Log == "ORDERS" {
				if l.State == api.LinkHalted && l.Cause == "denied" && strings.HasPrefix(l.Reason, string(by)+" does not replicate") {
					return nil
				}
				return fmt.Errorf("the link is %s: %s, %s", l.State, l.Cause, l.Reason)
			}
		}
		return fmt.Errorf("there is no link")
	})
}

// A log that only the returning region has configured has nothing to replicate, so it must not block the failback.
func TestLocallyConfiguredLogDoesNotBlockFailback(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	w.stop("eu-west")
	delete(w.nodes, "eu-west")
	w.awaitState("eu-west", states.Down, "ap-south")
	w.restart(withLogs(append(w.cfgs["eu-west"].Logs, configs.Log{Name: "STOCK", Topics: []geo.Topic{"stock.>"}})...), "eu-west")
	w.awaitState("eu-west", states.Up, "eu-west")
}
