package node_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit/must"
)

// execute sends an operation to a node's admin API.
func (w *deployment) execute(at geo.Region, op api.Operation) (api.Outcome, error) {
	adminClient, err := apiclient.NewClient(w.nodes[at].Admin())
	if err != nil {
		return api.Outcome{}, err
	}
	defer adminClient.Close()
	return adminClient.Do(w.t.Context(), op, ignoreSteps)
}

func (w *deployment) mustExecute(at geo.Region, op api.Operation) api.Outcome {
	w.t.Helper()
	out, err := w.execute(at, op)
	if err != nil {
		w.t.Fatalf("%s: %v", op.Verb(), err)
	}
	return out
}

// needsAcceptance checks that an operation is refused for the losses of exactly these features.
func (w *deployment) needsAcceptance(at geo.Region, op api.Operation, features string) {
	w.t.Helper()
	if _, err := w.execute(at, op); !errors.Is(err, api.ErrRefused) || !strings.HasSuffix(err.Error(), "--accept-loss "+features) {
		w.t.Fatalf("%s: got %v, want a refusal for %s", op.Verb(), err, features)
	}
}

func (w *deployment) createBilling(at geo.Region) {
	w.t.Helper()
	if err := w.createGroup(at, api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 1}); err != nil {
		w.t.Fatal(err)
	}
}

func TestDeletingEntriesConsultsFeatures(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east")
	const delayed = "ORDERS-LATER@us-east"
	w.decide("us-east", "Drop", w.schedule(w.client("us-east"), "recalled", "Deliver-After", "30m"))
	if out := w.mustExecute("us-east", api.PurgeRequest{Log: delayed, Subject: "orders.>", DryRun: true}); out.Entries != 1 {
		t.Errorf("a purge by subject removes %d entries, want the message without its outcome records", out.Entries)
	}
	w.needsAcceptance("us-east", api.DeleteRequest{Log: delayed, Offsets: geo.Ranges{{First: 2, Last: 2}}}, "delayed-messages,transactions")
	w.needsAcceptance("us-east", api.PurgeRequest{Log: delayed, Before: 2}, "delayed-messages,transactions")
	w.mustExecute("us-east", api.PurgeRequest{Log: delayed, Before: 2, AcceptLoss: "delayed-messages,transactions"})
	w.awaitEvent("us-east", "us-east", "with --accept-loss delayed-messages")
	metrics, err := http.Get(w.nodes["us-east"].Admin() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer metrics.Body.Close()
	if text, err := io.ReadAll(metrics.Body); !strings.Contains(string(text), "\ngeomq_loss_accepted_timestamp_seconds 1.") {
		t.Errorf("no metric shows the accepted loss: %v", err)
	}

	w.createBilling("us-east")
	w.publishOrders("us-east", 1)
	plan := w.mustExecute("us-east", api.PurgeRequest{Log: "ORDERS@us-east", Before: 2, DryRun: true})
	if !strings.Contains(fmt.Sprint(plan.Steps), "group BILLING has not processed") {
		t.Errorf("the plan does not name the group: %+v", plan.Steps)
	}
}

func TestPlansOfARepairAndARateLimitNameTheirEffects(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withConfirm, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "eu-west")["eu-west"]
	w.awaitValue(kv, "color", "red", must.Get(kv.PutString(t.Context(), "color", "red"))(t))
	for want, op := range map[string]api.Operation{
		"serves its old values":     api.RepairRequest{Log: "KV1=conf@us-east", Region: "eu-west", DryRun: true},
		"needs more than the limit": api.SetLinksRequest{From: "us-east", To: "eu-west", LinkSettings: api.LinkSettings{MaxRate: 1e6}, Anyway: true, DryRun: true},
	} {
		steps := w.mustExecute("eu-west", op).Steps
		if !slices.ContainsFunc(steps, func(s api.Step) bool { return strings.Contains(s.Note, want) }) {
			t.Errorf("%s: no step says %q: %+v", op.Verb(), want, steps)
		}
	}
}
