// Command probe is the application of the container tests. It reads its certificate from the variables that geomq uses.
//
//	probe URL traffic PAUSE   publishes to ORDERS and consumes it until SIGTERM, and fails if publishing pauses for longer
//	                          than PAUSE, or if an acknowledged message is not delivered
//	probe URL put VALUE       stores a value in a bucket that is not replicated, so only a backup can recover it
//	probe URL get VALUE       fails unless that bucket has the value
//	probe URL create PREFIX   creates a stream with a new name
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const bucket = "probe"

func main() {
	commands := map[string]func(context.Context, jetstream.JetStream, string) error{"traffic": traffic, "put": put, "get": get, "create": create}
	if len(os.Args) != 4 || commands[os.Args[2]] == nil {
		log.Fatal("usage: probe URL traffic|put|get|create ARGUMENT")
	}
	conn, err := nats.Connect(os.Args[1], nats.MaxReconnects(-1),
		nats.ClientCert(os.Getenv("GEOMQ_CERT"), os.Getenv("GEOMQ_KEY")), nats.RootCAs(os.Getenv("GEOMQ_CA")))
	if err != nil {
		log.Fatal(err)
	}
	js, err := jetstream.New(conn)
	if err != nil {
		log.Fatal(err)
	}
	if err := commands[os.Args[2]](context.Background(), js, os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

func put(ctx context.Context, js jetstream.JetStream, value string) error {
	kv, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: bucket})
	if err != nil {
		return err
	}
	_, err = kv.PutString(ctx, "key", value)
	return err
}

func get(ctx context.Context, js jetstream.JetStream, want string) error {
	kv, err := js.KeyValue(ctx, bucket)
	if err != nil {
		return err
	}
	entry, err := kv.Get(ctx, "key")
	if err != nil {
		return err
	}
	if string(entry.Value()) != want {
		return fmt.Errorf("the value is %q, want %q", entry.Value(), want)
	}
	return nil
}

// create uses a new name for each attempt. Just after a broker has failed, JetStream may still assign a stream's only copy to
// it, and that name then stays unavailable.
func create(ctx context.Context, js jetstream.JetStream, prefix string) error {
	_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: fmt.Sprint(prefix, time.Now().UnixNano())})
	return err
}

func traffic(ctx context.Context, js jetstream.JetStream, pause string) error {
	maxPause, err := time.ParseDuration(pause)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	consumer, err := js.CreateOrUpdateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: "probe"})
	if err != nil {
		return err
	}
	var delivered sync.Map
	_, err = consumer.Consume(func(m jetstream.Msg) {
		delivered.Store(string(m.Data()), true)
		_ = m.Ack() // a lost acknowledgement only causes a redelivery
	})
	if err != nil {
		return err
	}
	acknowledged, longest := publish(ctx, js)
	log.Printf("%d messages acknowledged, longest pause %.1f s, %d reconnects", len(acknowledged), longest.Seconds(), js.Conn().Stats().Reconnects)
	if longest > maxPause {
		return fmt.Errorf("publishing paused for more than %s", maxPause)
	}
	return awaitDelivery(acknowledged, &delivered)
}

// publish sends ten messages a second until ctx is cancelled, and retries each with the same ID. It prints the origin of
// the acknowledgements whenever that changes.
func publish(ctx context.Context, js jetstream.JetStream) (acknowledged []string, longestPause time.Duration) {
	var origin string
	id := rand.Text()
	lastAck := time.Now()
	for ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		ack, err := js.Publish(attempt, "orders.probe", []byte(id), jetstream.WithMsgID(id))
		cancel()
		longestPause = max(longestPause, time.Since(lastAck))
		if err != nil {
			log.Print(err)
			continue
		}
		if ack.Stream != origin {
			origin = ack.Stream
			fmt.Println(origin)
		}
		acknowledged = append(acknowledged, id)
		id = rand.Text()
		lastAck = time.Now()
	}
	return acknowledged, longestPause
}

func awaitDelivery(missing []string, delivered *sync.Map) error {
	for range 90 {
		missing = slices.DeleteFunc(missing, func(id string) bool {
			_, ok := delivered.Load(id)
			return ok
		})
		if len(missing) == 0 {
			return nil
		}
		time.Sleep(time.Second)
	}
	return fmt.Errorf("I1: %d acknowledged messages were not delivered", len(missing))
}
