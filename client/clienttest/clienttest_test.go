package clienttest_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"geomq/client"
	"geomq/client/clienttest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) { parallel.Run(m, 8) }

func TestExamples(t *testing.T) { parallel.Examples(t) }

// A consumer group and a producer fail over when their region goes down.
func Example() {
	d, err := clienttest.Open(clienttest.Config{Groups: []clienttest.Group{{Name: "BILLING", Topic: "orders.>"}}}) // in a test: Start
	if err != nil {
		panic(err)
	}
	defer d.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	producer, err := client.NewProducer(ctx, client.ProducerConfig{URL: d.URL()})
	if err != nil {
		panic(err)
	}
	defer producer.Close()
	order := func(body string) {
		ack, err := producer.Produce(ctx, client.Message{Subject: "orders.created", Body: []byte(body)})
		if err == nil {
			_, err = producer.Confirm(ctx, ack, 1)
		}
		fmt.Println(body, "are in", ack.Stream, err)
	}

	order("apples")
	d.Lose("us-east")
	order("pears")

	var billed atomic.Int32
	_ = client.Work(ctx, client.WorkConfig{URL: d.URL(), Group: "BILLING"}, func(_ context.Context, order client.Received) error {
		fmt.Println("billed", string(order.Body))
		if billed.Add(1) == 2 {
			cancel()
		}
		return nil
	})
	// Unordered output:
	// apples are in ORDERS@us-east <nil>
	// pears are in ORDERS@eu-west <nil>
	// billed apples
	// billed pears
}

func TestInvalidConfigIsReported(t *testing.T) {
	t.Parallel()
	for want, cfg := range map[string]clienttest.Config{
		"topics":        {Logs: []configs.Log{{Name: "ORDERS"}}},
		"group BILLING": {Groups: []clienttest.Group{{Name: "BILLING", Topic: "nothing.>"}}},
	} {
		if _, err := clienttest.Open(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not mention %s", err, want)
		}
	}
}

func TestGroupOnALogThatTheFirstRegionDoesNotHold(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{
		Logs:   []configs.Log{{Name: "VAT", Topics: []geo.Topic{"vat.>"}, Regions: []geo.Region{"eu-west"}}},
		Groups: []clienttest.Group{{Name: "TAXES", Topic: "vat.>"}},
	})
	if groups, err := adminClient(t, d, "eu-west").Groups(t.Context()); err != nil || len(groups) != 1 || len(groups[0].Parts) != 1 {
		t.Errorf("%+v, %v", groups, err)
	}
}

// BenchmarkStart measures the startup time of three regions.
func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		d := clienttest.Start(b, clienttest.Config{})
		b.StopTimer()
		d.Close()
		b.StartTimer()
	}
}

// adminClient returns a client of a region's HTTP API.
func adminClient(t testing.TB, d *clienttest.Deployment, region geo.Region) *apiclient.Client {
	c, err := apiclient.NewClient(d.AdminURL(region))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
