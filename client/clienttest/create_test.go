package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/client"
	"geomq/client/clienttest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// awaitGroup waits until region knows the named group, and it satisfies the condition.
func awaitGroup(t *testing.T, d *clienttest.Deployment, region geo.Region, name string, condition func(api.Group) bool) {
	t.Helper()
	testkit.Await(t, waitTimeout/2, func(ctx context.Context) error {
		groups, err := adminClient(t, d, region).Groups(ctx)
		if slices.ContainsFunc(groups, func(g api.Group) bool { return g.Name == name && condition(g) }) {
			return nil
		}
		return errors.Join(err, fmt.Errorf("the group %s is missing or differs in %s: %+v", name, region, groups))
	})
}

func expectSubjects(t *testing.T, received <-chan client.Received, want ...string) {
	t.Helper()
	var got []string
	for range want {
		got = append(got, next(t, received, fmt.Sprint(want)).Subject)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("received %v, want %v", got, want)
	}
}

func TestWorkCreatesItsGroupInAllRegions(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{
		Regions: []geo.Region{"us-east", "eu-west"},
		Logs:    []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Queues: 2}},
	})
	produceAll(t, d.URL("us-east"), client.Message{Subject: "orders.created"}, client.Message{Subject: "orders.paid"})
	produceAll(t, d.URL("eu-west"), client.Message{Subject: "orders.refunded"})
	create := &client.GroupConfig{
		Topics: []string{"orders.paid", "orders.refunded"}, Backoff: []time.Duration{2 * time.Second, time.Minute}, MaxDeliver: 4, MaxAckPending: 7,
	}
	received := make(chan client.Received, 10)
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		startMember(t, client.WorkConfig{URL: d.URL(region), Group: "billing", Create: create}, sendTo(received))
	}
	expectSubjects(t, received, "orders.paid", "orders.refunded")
	awaitGroup(t, d, "eu-west", "billing", func(g api.Group) bool {
		return g.MaxDeliver == 4 && g.MaxAckPending == 7 && slices.Equal(g.BackoffSeconds, []float64{2, 60})
	})
}

func TestStartAppliesOnlyToANewGroup(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{Regions: []geo.Region{"us-east"}})
	produceAll(t, d.URL(), client.Message{Subject: "orders.1"})
	between := time.Now()
	produceAll(t, d.URL(), client.Message{Subject: "orders.2"})
	start := func(name string, from client.Start, ackWait time.Duration) (received chan client.Received, stop func()) {
		received = make(chan client.Received, 10)
		create := &client.GroupConfig{Topics: []string{"orders.>"}, From: from, AckWait: ackWait}
		stop = startMember(t, client.WorkConfig{URL: d.URL(), Group: name, Create: create}, sendTo(received))
		awaitGroup(t, d, "us-east", name, func(g api.Group) bool { return g.AckWaitSeconds == ackWait.Seconds() })
		return received, stop
	}
	fromNew, _ := start("new", client.FromNew(), time.Minute)
	fromTime, stop := start("time", client.FromTime(between), time.Minute)
	expectSubjects(t, fromTime, "orders.2")
	stop()
	produceAll(t, d.URL(), client.Message{Subject: "orders.3"})
	expectSubjects(t, fromNew, "orders.3")
	restarted, _ := start("time", client.FromTime(time.Now()), time.Hour)
	expectSubjects(t, restarted, "orders.3")
}

func TestCreateRespectsExistingGroups(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{
		Regions: []geo.Region{"us-east"},
		Logs:    []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"shop.orders.>"}}, {Name: "VAT", Topics: []geo.Topic{"shop.vat.>"}}},
		Groups:  []clienttest.Group{{Name: "billing", Topic: "shop.vat.>", AckWait: time.Hour}},
	})
	produceAll(t, d.URL(), client.Message{Subject: "shop.orders.paid"}, client.Message{Subject: "shop.vat.due"})
	config := func(topics ...string) client.WorkConfig {
		return client.WorkConfig{URL: d.URL(), Group: "billing", Create: &client.GroupConfig{Topics: topics, AckWait: time.Minute}}
	}
	orders, vat := make(chan client.Received, 10), make(chan client.Received, 10)
	startMember(t, config("shop.orders.>"), sendTo(orders))
	expectSubjects(t, orders, "shop.orders.paid")
	startMember(t, config("shop.vat.>"), sendTo(vat))
	expectSubjects(t, vat, "shop.vat.due")
	awaitGroup(t, d, "us-east", "billing-ORDERS", func(g api.Group) bool { return g.AckWaitSeconds == time.Minute.Seconds() })
	awaitGroup(t, d, "us-east", "billing", func(g api.Group) bool { return g.AckWaitSeconds == time.Hour.Seconds() })

	for topic, want := range map[string]string{
		"shop.vat.due": "an operator has configured", "shop.>": "several logs (ORDERS, VAT)", "unknown.>": "no log in this region",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout/2)
		err := client.Work(ctx, config(topic), sendTo(vat))
		if cancel(); !errors.Is(err, client.ErrCreateGroup) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want ErrCreateGroup with %q", topic, err, want)
		}
	}
}
