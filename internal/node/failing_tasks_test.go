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

// The slave cannot create its copy of a log, because a replica is in its place. Applying the log's retention fails for the same
// reason, and may be reported first.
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
		_, err := w.nodes[slave].Broker().OpenReplica(t.Context(), logdef.ReplicaConfig{ID: orders})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	other := must.Get(apiclient.NewClient(w.nodes["eu-west-1"].Admin()))(t)
	defer other.Close()
	awaitProblems := func(isWanted func([]api.Problem) bool) (tasks []api.Problem) {
		testkit.Await(t, sys.ReportAfter+startTimeout, func(ctx context.Context) error {
			status, err := other.Status(ctx, api.ScopeAll)
			if err != nil {
				return err
			}
			tasks = slices.DeleteFunc(slices.Clone(status.Verdict.Troubles), func(p api.Problem) bool { return p.Kind != "task" })
			metrics, err := lab.Get(ctx, http.DefaultClient, w.nodes[slave].Admin()+"/metrics")
			counted := strings.Contains(string(metrics), fmt.Sprintf(`geomq_troubles{kind="task"} %d`, len(tasks)))
			if !isWanted(tasks) || !counted {
				return fmt.Errorf("problems: %+v; metric matches: %v (%v)", status.Verdict.Troubles, counted, err)
			}
			return nil
		})
		return tasks
	}
	isCopying := func(p api.Problem) bool { return strings.Contains(p.Text, "its master") }
	tasks := awaitProblems(func(tasks []api.Problem) bool { return slices.ContainsFunc(tasks, isCopying) })
	p := tasks[slices.IndexFunc(tasks, isCopying)]
	if !p.Grave || p.Region != "us-east" || p.Node != string(slave) || p.Log != orders.Stream() {
		t.Errorf("the problem is %+v", p)
	}
	t.Log(p.Text)
	for _, other := range tasks {
		if !isCopying(other) && !strings.Contains(other.Text, "apply the retention") { // that task also uses the broken copy
			t.Errorf("another task fails: %+v", other)
		}
	}
	must.NoError(t, w.nodes[slave].Broker().Remove(t.Context(), orders))
	w.inSync(master, slave)
	awaitProblems(func(tasks []api.Problem) bool { return len(tasks) == 0 })
}
