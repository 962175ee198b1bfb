package node_test

import (
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
)

func TestQueuesPlanWarnsAboutOrderedGroups(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].Queues, c.Logs[0].Key = 2, configs.Key{Token: 3} }, "us-east")
	for name, ordered := range map[string]bool{"LEDGER": true, "BILLING": false} {
		if err := w.createGroup("us-east", api.CreateGroupRequest{Name: name, Topic: "orders.>", Scope: group.Once, Ordered: ordered}); err != nil {
			t.Fatal(err)
		}
	}
	for queues, warns := range map[int]bool{2: false, 4: true} {
		var plan string
		op := api.QueuesRequest{Log: "ORDERS", Region: "us-east", Queues: queues, DryRun: true}
		if _, err := w.nodes["us-east"].Backend().Queues(t.Context(), op, func(s api.Step) { plan += s.Name + ": " + s.Note + "\n" }); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(plan, "LEDGER") != warns || strings.Contains(plan, "BILLING") {
			t.Errorf("the plan for %d queues:\n%s", queues, plan)
		}
	}
}

func TestOrderedGroupAcceptsAKeySetAtRuntime(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	if _, err := w.nodes["us-east"].Backend().Queues(t.Context(), api.QueuesRequest{Log: "ORDERS", Region: "us-east", Queues: 2, KeyToken: new(3)}, ignoreSteps); err != nil {
		t.Fatal(err)
	}
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "LEDGER", Topic: "orders.>", Scope: group.Once, Ordered: true}); err != nil {
		t.Error(err)
	}
}

func TestRepublishPlanNamesTheReceivingGroups(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	for name, topic := range map[string]geo.Topic{"BILLING": "orders.>", "SHIPPING": "orders.created.*", "REFUNDS": "orders.refunded.*"} {
		if err := w.createGroup("us-east", api.CreateGroupRequest{Name: name, Topic: topic, Scope: group.Once, MaxDeliver: 1}); err != nil {
			t.Fatal(err)
		}
	}
	w.publishOrders("us-east", 1)
	w.rejectAll(w.client("us-east"), "BILLING", 1)
	w.awaitDeadLetters("BILLING", 1)
	var plan string
	op := api.RepublishDeadRequest{Name: "BILLING", Region: "us-east", DryRun: true}
	if _, err := w.nodes["us-east"].Backend().RepublishDead(t.Context(), op, func(s api.Step) { plan += s.Note + "\n" }); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(plan, "group BILLING, group SHIPPING,") || strings.Contains(plan, "REFUNDS") {
		t.Errorf("the plan:\n%s", plan)
	}
}
