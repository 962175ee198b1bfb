package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"geomq/client"
	"geomq/client/clienttest"
	"geomq/geo"
)

func Example() {
	d := deploy()
	defer d.Close()

	urls := d.URL()
	eat := func(order []byte) error { _, err := fmt.Println("received", string(order)); return err }
	err := func(ctx context.Context) error {
		producer, err := client.NewProducer(ctx, client.ProducerConfig{URL: urls})
		if err != nil {
			return err
		}
		defer producer.Close()
		if _, err := producer.Produce(ctx, client.Message{Subject: "orders.created", Body: []byte("12 apples")}); err != nil {
			return err
		}
		return client.Consume(ctx, client.FollowConfig{URL: urls, Log: "ORDERS", Max: 1},
			func(order client.Received) error { return eat(order.Body) })
	}(context.Background())
	fmt.Println(err)
	// Output:
	// received 12 apples
	// <nil>
}

func TestPackageDocMatchesExample(t *testing.T) {
	page, err := os.ReadFile("doc.go")
	must(err)
	tests, err := os.ReadFile("example_test.go")
	must(err)
	_, code, _ := strings.Cut(string(page), "//\n//\t")
	code, _, _ = strings.Cut(code, "\n//\n")
	if lines := strings.Split(code, "\n//\t"); len(lines) != 10 || !strings.Contains(string(tests), strings.Join(lines, "\n\t\t")) {
		t.Errorf("Example doesn't run these %d lines:\n%s", len(lines), code)
	}
}

// This example publishes an order with a generated idempotency key. If the first region does not respond, the same
// message is sent to the second.
func ExampleProducer() {
	d := deploy()
	defer d.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	producer, err := client.NewProducer(ctx, client.ProducerConfig{URL: d.URL()})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer producer.Close()

	ack, err := producer.Produce(ctx, client.Message{Subject: "orders.created", Body: []byte(`{"total": 12}`)})
	switch {
	case errors.Is(err, client.ErrNoAck):
		fmt.Println("it may be in a log; produce it again with Nats-Msg-Id", ack.MsgID)
	case err != nil:
		fmt.Println(err)
	default:
		fmt.Println(ack.Stream, ack.Offset)
	}
	// Output: ORDERS@us-east 1
}

// This example publishes many orders without blocking, and then waits for all results.
func ExampleProducer_ProduceAsync() {
	d := deploy()
	defer d.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	producer, err := client.NewProducer(ctx, client.ProducerConfig{URL: d.URL()})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer producer.Close()

	var acks []client.Ack
	for n := range 1000 {
		order := client.Message{Subject: "orders.created", Body: fmt.Appendf(nil, `{"total": %d}`, n)}
		err := producer.ProduceAsync(ctx, order, func(ack client.Ack, err error) {
			if err != nil {
				fmt.Println("order", n, "has failed:", err)
				return
			}
			acks = append(acks, ack) // callbacks are sequential
		})
		if err != nil {
			fmt.Println(err)
		}
	}
	if err := producer.Flush(ctx); err != nil {
		fmt.Println(err)
	}
	fmt.Println(len(acks), "orders, the last at", acks[len(acks)-1].Offset)
	// Output: 1000 orders, the last at 1000
}

// This example processes each order exactly once across a restart, by storing the cursor with the results.
func ExampleConsume() {
	d := deploy()
	defer d.Close()
	publish(d.URL(), "one", "two", "three", "four")

	var database struct {
		cursor []byte
		orders []string
	}
	work := func(count int) error {
		var cursor client.Cursor
		if database.cursor != nil {
			if err := json.Unmarshal(database.cursor, &cursor); err != nil {
				return err
			}
		}
		cfg := client.FollowConfig{URL: d.URL(), Log: "ORDERS", Cursor: cursor, Max: count}
		return client.Consume(context.Background(), cfg, func(order client.Received) error {
			next, err := json.Marshal(order.Cursor())
			if err != nil {
				return err
			}
			// With a real database, write both in one transaction.
			database.orders = append(database.orders, string(order.Body))
			database.cursor = next
			return nil
		})
	}
	for range 2 {
		if err := work(2); err != nil {
			fmt.Println(err)
		}
	}
	fmt.Println(database.orders)
	// Output: [one two three four]
}

// This example stores up to 100 orders per transaction, together with the cursor after the last one.
func ExampleBatches() {
	d := deploy()
	defer d.Close()
	publish(d.URL(), "one", "two", "three", "four")

	var orders []string
	cfg := client.FollowConfig{URL: d.URL(), Log: "ORDERS", Max: 4}
	for batch, err := range client.Batches(context.Background(), cfg, 100) {
		if err != nil {
			fmt.Println(err)
			return
		}
		for _, order := range batch {
			orders = append(orders, string(order.Body))
		}
		cfg.Cursor = batch[len(batch)-1].Cursor() // store it with the orders to resume after them
	}
	fmt.Println(orders, cfg.Cursor["ORDERS@us-east"].Offset)
	// Output: [one two three four] 4
}

// This example processes orders as a member of the group BILLING until it is cancelled. Other members, in any region,
// share the work.
func ExampleWork() {
	d := deploy()
	defer d.Close()
	publish(d.URL(), "one", "two", "three")

	ctx, cancel := context.WithCancel(context.Background())
	err := client.Work(ctx, client.WorkConfig{URL: d.URL(), Group: "BILLING", Create: &client.GroupConfig{Topics: []string{"orders.>"}}},
		func(_ context.Context, order client.Received) error {
			fmt.Println(order.Origin, order.Offset, string(order.Body))
			if order.Offset == 3 {
				cancel()
			}
			return nil // acknowledges the order; an error would redeliver it
		})
	fmt.Println(err)
	// Output:
	// us-east 1 one
	// us-east 2 two
	// us-east 3 three
	// context canceled
}

// This example retries one order after a delay and dead-letters another.
func ExampleRetryAfter() {
	d := deploy(clienttest.Group{Name: "BILLING", Topic: "orders.>", MaxDeliver: 5})
	defer d.Close()
	publish(d.URL(), "garbled", "12 apples")

	ctx, cancel := context.WithCancel(context.Background())
	_ = client.Work(ctx, client.WorkConfig{URL: d.URL(), Group: "BILLING"}, func(_ context.Context, order client.Received) error {
		fmt.Printf("%s, delivery %d\n", order.Body, order.Deliveries)
		switch {
		case string(order.Body) == "garbled":
			return client.DeadLetter(errors.New("that is no order"))
		case order.Deliveries < 3:
			return client.RetryAfter(time.Duration(order.Deliveries)*100*time.Millisecond, errors.New("the bank is busy"))
		}
		cancel()
		return nil
	})

	response, err := http.Get(d.AdminURL("us-east") + "/api/v1/groups/BILLING/dead-letters")
	must(err)
	defer response.Body.Close()
	var dead struct {
		Letters []struct{ From, Reason string } `json:"dead_letters"`
	}
	must(json.NewDecoder(response.Body).Decode(&dead))
	fmt.Println("dead:", dead.Letters[0].From, dead.Letters[0].Reason)
	// Output:
	// garbled, delivery 1
	// 12 apples, delivery 1
	// 12 apples, delivery 2
	// 12 apples, delivery 3
	// dead: ORDERS@us-east/1 that is no order
}

// deploy starts two regions in this process.
func deploy(groups ...clienttest.Group) *clienttest.Deployment {
	d, err := clienttest.Open(clienttest.Config{Regions: []geo.Region{"us-east", "eu-west"}, Groups: groups})
	must(err)
	return d
}

func publish(url string, orders ...string) {
	producer, err := client.NewProducer(context.Background(), client.ProducerConfig{URL: url})
	must(err)
	defer producer.Close()
	var messages []client.Message
	for _, order := range orders {
		messages = append(messages, client.Message{Subject: "orders.created", Body: []byte(order)})
	}
	_, err = producer.ProduceAll(context.Background(), messages)
	must(err)
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
