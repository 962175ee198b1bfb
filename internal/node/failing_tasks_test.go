package node_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"geomq/broker/log/logdef"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// The slave cannot create its copy of a log, because a file is in the place of the stream's directory.
func TestSlaveThatCopiesNothingIsReportedByOtherNodes(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	w.publish(w.client(master), 10)
	w.inSync(master, slave)
	err := w.nodes[slave].WithLinkPaused(t.Context(), orders, func() error {
		if err := w.nodes[slave].Broker().RemoveOrigin(t.Context(), orders); err != nil {
			return err
		}
		_, err := w.nodes[slave].Broker().OpenReplica(t.Context(), logdef.ReplicaConfig{ID: orders}) // a replica is in its place
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	other := must.Get(apiclient.NewClient(w.nodes["eu-west-1"].Admin()))(t)
	defer other.Close()
	awaitProblems := func(want int) (tasks []api.Problem) {
		testkit.Await(t, sys.ReportAfter+startTimeout, func(ctx context.Context) error {
			status, err := other.Status(ctx, api.ScopeAll)
			if err != nil {
				return err
			}
			tasks = slices.DeleteFunc(slices.Clone(status.Verdict.Troubles), func(p api.Problem) bool { return p.Kind != "task" })
			metrics, err := lab.Get(ctx, http.DefaultClient, w.nodes[slave].Admin()+"/metrics")
			counted := strings.Contains(string(metrics), fmt.Sprintf(`geomq_troubles{kind="task"} %d`, want))
			if len(tasks) != want || !counted {
				return fmt.Errorf("want %d failing tasks; problems: %+v; metric matches: %v (%v)", want, status.Verdict.Troubles, counted, err)
			}
			return nil
		})
		return tasks
	}
	p := awaitProblems(1)[0]
	if !p.Grave || p.Region != "us-east" || p.Node != string(slave) || p.Log != orders.Stream() || !strings.Contains(p.Text, "its master") {
		t.Errorf("the problem is %+v", p)
	}
	t.Log(p.Text)
	must.NoError(t, w.nodes[slave].Broker().Remove(t.Context(), orders))
	w.inSync(master, slave)
	awaitProblems(0)
}
