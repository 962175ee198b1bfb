//go:build slow

package node_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"geomq/geo/group"
	"geomq/internal/admin/api"
)

func TestSlowGroupDeletionIsRefusedWhileRetriesAreUnfinished(t *testing.T) {
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	for i, scope := range []group.Scope{group.Once, group.Everywhere} {
		name := strings.ToUpper(string(scope))
		if err := w.createGroup("us-east", api.CreateGroupRequest{Name: name, Topic: "orders.>", Scope: scope, MaxDeliver: 1}); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			w.publishOrders("us-east", 1)
		}
		w.rejectAll(js, name, 1)
		w.awaitDeadLetters(name, 1)
		w.mustExecute("us-east", api.RetryDeadRequest{Name: name, Region: "us-east"})
		w.holds("eu-west", "ORDERS-DLQ@us-east", uint64(2*(i+1)))

		remove := api.DeleteGroupRequest{Name: name}
		_, err := w.execute("eu-west", remove)
		if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "geomq group reset "+name+" --log ORDERS-DLQ@us-east --to now") {
			t.Fatalf("scope %s: got %v, want a refusal with a remedy", scope, err)
		}
		w.mustExecute("eu-west", api.ResetGroupRequest{Name: name, Log: "ORDERS-DLQ@us-east", Now: true})
		w.mustExecute("eu-west", remove)
	}
}

func TestSlowGroupCommandsDoNotTrustALaggingReplica(t *testing.T) {
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.startGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", MaxDeliver: 1})
	w.holds("eu-west", "ORDERS-DLQ@us-east", 0)
	wantOutcome(t, 0)(w.nodes["eu-west"].Backend().PauseLinks(t.Context(), api.PauseLinksRequest{From: "us-east", To: "eu-west", Seconds: 3600, Anyway: true}, ignoreSteps))
	w.publishOrders("us-east", 1)
	w.rejectAll(w.client("us-east"), "BILLING", 1)
	w.holds("us-east", "ORDERS-DLQ@us-east", 1)

	orders := w.nodes["eu-west"].Backend()
	_, list := orders.DeadLetters(t.Context(), "BILLING", 10)
	_, reset := orders.ResetGroup(t.Context(), api.ResetGroupRequest{Name: "BILLING", Time: new(time.Now()), DryRun: true}, ignoreSteps)
	_, remove := orders.DeleteGroup(t.Context(), api.DeleteGroupRequest{Name: "BILLING", DryRun: true}, ignoreSteps)
	for command, err := range map[string]error{"dead-letters ls": list, "reset": reset, "delete": remove} {
		if !errors.Is(err, api.ErrNotReady) || !strings.Contains(err.Error(), "geomq link ls") {
			t.Errorf("%s: %v, want an error about the replica", command, err)
		}
	}
}
