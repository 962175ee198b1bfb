package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
)

func Example() {
	usEast, euWest, stop := twoRegions()
	defer stop()

	urls := usEast + "," + euWest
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

// TestThePageBeginsWithWhatRuns holds the first lines of code in doc.go against Example.
func TestThePageBeginsWithWhatRuns(t *testing.T) {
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

// An order is published with a key of its own. If the first region doesn't answer,
// the same message goes to the second.
func ExampleProducer() {
	usEast, euWest, stop := twoRegions()
	defer stop()

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	producer, err := client.NewProducer(ctx, client.ProducerConfig{URL: usEast + "," + euWest})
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

// Many orders are published without waiting for each; then all of them are known to be in a log, or why not.
func ExampleProducer_ProduceAsync() {
	usEast, euWest, stop := twoRegions()
	defer stop()

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	producer, err := client.NewProducer(ctx, client.ProducerConfig{URL: usEast + "," + euWest})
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
			acks = append(acks, ack) // from one goroutine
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

// Each order is worked on once, though the program ends in between: the cursor is
// saved together with the work.
func ExampleConsume() {
	usEast, euWest, stop := twoRegions()
	defer stop()
	publish(usEast, "one", "two", "three", "four")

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
		cfg := client.FollowConfig{URL: usEast + "," + euWest, Log: "ORDERS", Cursor: cursor, Max: count}
		return client.Consume(context.Background(), cfg, func(order client.Received) error {
			next, err := json.Marshal(order.Cursor())
			if err != nil {
				return err
			}
			// With a real database, these two are one transaction.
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

// Orders go into the database by the hundred: each transaction has them and the cursor behind the last one.
func ExampleBatches() {
	usEast, euWest, stop := twoRegions()
	defer stop()
	publish(usEast, "one", "two", "three", "four")

	var orders []string
	cfg := client.FollowConfig{URL: usEast + "," + euWest, Log: "ORDERS", Max: 4}
	for batch, err := range client.Batches(context.Background(), cfg, 100) {
		if err != nil {
			fmt.Println(err)
			return
		}
		for _, order := range batch {
			orders = append(orders, string(order.Body))
		}
		cfg.Cursor = batch[len(batch)-1].Cursor() // saved with the orders, it goes on behind them
	}
	fmt.Println(orders, cfg.Cursor["ORDERS@us-east"].Offset)
	// Output: [one two three four] 4
}

// A member of the group BILLING works on orders until it is told to stop. Another one,
// started elsewhere, goes on with what is left.
func ExampleWork() {
	usEast, euWest, stop := twoRegions()
	defer stop()
	publish(usEast, "one", "two", "three")
	group(usEast, "BILLING") // geomq group create BILLING --topic 'orders.>'

	ctx, cancel := context.WithCancel(context.Background())
	err := client.Work(ctx, client.WorkConfig{URL: usEast + "," + euWest, Group: "BILLING"},
		func(_ context.Context, order client.Received) error {
			fmt.Println(order.Origin, order.Offset, string(order.Body))
			if order.Offset == 3 {
				cancel()
			}
			return nil // it is done; after an error it would come again
		})
	fmt.Println(err)
	// Output:
	// us-east 1 one
	// us-east 2 two
	// us-east 3 three
	// context canceled
}

// twoRegions starts two brokers in place of two regions of geomq.
func twoRegions() (usEast, euWest string, stop func()) {
	var stops []func()
	var urls []string
	for _, log := range []string{"ORDERS@us-east", "ORDERS@eu-west"} {
		folder, err := os.MkdirTemp("", "geomq-example")
		must(err)
		s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: folder, NoLog: true, NoSigs: true})
		must(err)
		s.Start()
		s.ReadyForConnections(30 * time.Second)
		connected(s.ClientURL(), func(js jetstream.JetStream) {
			_, err := js.CreateStream(context.Background(), jetstream.StreamConfig{Name: log, Subjects: []string{"orders.>"}})
			must(err)
		})
		urls = append(urls, s.ClientURL())
		stops = append(stops, func() { s.Shutdown(); s.WaitForShutdown(); os.RemoveAll(folder) })
	}
	return urls[0], urls[1], func() { stops[0](); stops[1]() }
}

func publish(url string, orders ...string) {
	connected(url, func(js jetstream.JetStream) {
		for _, order := range orders {
			_, err := js.Publish(context.Background(), "orders.created", []byte(order))
			must(err)
		}
	})
}

func group(url, name string) {
	connected(url, func(js jetstream.JetStream) {
		_, err := js.CreateConsumer(context.Background(), "ORDERS@us-east", jetstream.ConsumerConfig{Durable: name, AckPolicy: jetstream.AckExplicitPolicy})
		must(err)
	})
}

func connected(url string, do func(jetstream.JetStream)) {
	nc, err := nats.Connect(url)
	must(err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	must(err)
	do(js)
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
