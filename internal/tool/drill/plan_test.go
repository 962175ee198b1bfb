package drill

import (
	"fmt"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func TestPlan(t *testing.T) {
	log := func(name geo.LogName, topic geo.Topic, regions ...geo.Region) api.Log {
		return api.Log{Log: name, Origin: "east", Region: "east", State: api.LogOpen, Topics: []geo.Topic{topic}, Regions: regions}
	}
	st := &api.Status{
		Logs: []api.Log{
			log("ORDERS", "orders.>", "east", "west"), log("ORDERS-DLQ", "dead-letters.ORDERS.>", "east", "west"),
			log("PAYMENTS", "payments.*.eu", "east", "west"), log("LOCAL", "local.>", "east"),
		},
		// 198.51.100.0/24 is reserved for documentation, so it is not this machine.
		Gateways: []api.Gateway{{Address: "app:4222", Host: "198.51.100.201"}, {Address: "127.0.0.1:4222", Host: "198.51.100.202"}},
	}
	for _, c := range []struct {
		name          string
		subject, skip string
		want          string // part of the plan, or of the error
	}{
		{"a gateway on another machine's loopback", "orders.drill", "", "add --skip 198.51.100.202"},
		{"that gateway skipped", "orders.drill", "198.51.100.202", "[{ORDERS [east west] [orders.>] orders.drill true} {PAYMENTS [east west] [payments.*.eu] payments.drill.eu false}] [app:4222]"},
		{"a log that cannot fail over", "orders.drill", "198.*", "only east holds LOCAL"},
		{"a log skipped", "orders.drill", "198.* PAYMENTS", "[{ORDERS [east west] [orders.>] orders.drill true}] []"},
		{"the subject of an unreplicated log", "local.drill", "", "no replicated log of east stores the subject local.drill"},
	} {
		plan, err := NewPlan(t.Context(), st, Options{Region: "east", Subjects: []string{c.subject}, Skip: strings.Fields(c.skip)})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(plan.logs, plan.gateways, plan.Warnings)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestRocketMQIsProbedOnlyIfALogStoresTheDefaultTopic(t *testing.T) {
	for _, c := range []struct {
		stored geo.Topic
		topic  string
		probed bool
	}{
		{"rmq.>", DefaultRocketMQTopic, true},
		{"geomq-drill.>", DefaultRocketMQTopic, true},
		{"orders.>", DefaultRocketMQTopic, false},
		{"orders.>", "payments", true}, // the operator's own choice must fail
	} {
		st := &api.Status{
			Logs:    []api.Log{{Log: "ORDERS", Topics: []geo.Topic{c.stored}}},
			Regions: []api.Region{{Name: "east", Nodes: []api.Node{{RocketMQ: "east:9876"}}}},
		}
		plan, err := NewPlan(t.Context(), st, Options{Region: "east", RocketMQTopic: c.topic})
		if err != nil {
			t.Fatal(err)
		}
		warned := strings.Contains(fmt.Sprint(plan.Warnings), "--rocketmq-topic")
		if probed := len(plan.nameServers) > 0; probed != c.probed || warned == probed {
			t.Errorf("with a log of %s and the topic %s, probed is %t, and the warnings are %q", c.stored, c.topic, probed, plan.Warnings)
		}
	}
}
