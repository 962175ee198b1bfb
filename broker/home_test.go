package broker

import (
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// checkPinnedQueues pins a queue to each of three brokers. All clients can write each queue, including while it moves,
// but not between its broker's start and its recovery.
func checkPinnedQueues(t *testing.T, brokers []*Broker, s geo.Spread) {
	const log = "HOMES"
	topics := []geo.Topic{geo.Topic(log + ".>")}
	var queues []*CommitLog
	for i, id := range s.CommitLogs(log, "us-east") {
		home := brokers[i].Name()
		l, err := brokers[0].OpenOrigin(deadline(t), logdef.LogConfig{ID: id, Topics: topics, Spread: s, Home: home})
		if err != nil {
			t.Fatal(err)
		}
		if fenced, err := l.Fenced(deadline(t)); err != nil || !fenced {
			t.Fatalf("%s was not created fenced, %v", id, err)
		}
		if err := l.Unfence(deadline(t), topics); err != nil {
			t.Fatal(err)
		}
		leader, err := l.Leader(deadline(t))
		if err != nil || leader != home || l.Home() != home {
			t.Fatalf("%s is at %s, not at %s, %v", id, leader, home, err)
		}
		queues = append(queues, l)
	}
	keys := map[geo.Queue]string{}
	for i := 0; len(keys) < 3; i++ {
		keys[s.OfKey([]byte(strconv.Itoa(i)))] = fmt.Sprintf("%s.%d", log, i)
	}
	clients := make([]*nats.Conn, len(brokers))
	for i, b := range brokers {
		if err := b.gate.Spread(log, topics, s); err != nil {
			t.Fatal(err)
		}
		await(t, func() bool { // a cluster starts with two of three brokers
			near, err := b.Neighbours()
			return err == nil && len(near) == 3 && near[2] == "us-east-3"
		})
		clients[i] = connect(t, b, nats.IgnoreDiscoveredServers(), nats.ReconnectWait(50*time.Millisecond))
	}
	// publish sends from a client of broker from to the queue on broker to.
	publish := func(from, to int) error {
		stream, err := publishKey(clients[from], keys[geo.Queue(to)])
		if err == nil && stream != queues[to].ID().Stream() {
			t.Fatalf("%s was stored in %s", keys[geo.Queue(to)], stream)
		}
		return err
	}
	all := func() {
		t.Helper()
		for from := range brokers {
			for to := range brokers {
				await(t, func() bool { return publish(from, to) == nil })
			}
		}
	}
	all()
	// A restarted broker keeps its queue fenced until it is reopened, while other queues continue.
	for range 2 {
		if err := brokers[0].Restart(deadline(t)); err != nil {
			t.Fatal(err)
		}
		var opened *CommitLog
		await(t, func() bool { // requests fail until the cluster knows that the broker is back
			var err error
			opened, err = brokers[1].OpenOrigin(deadline(t), logdef.LogConfig{ID: queues[0].ID(), Topics: append(topics, geo.Topic("more."+log+".>")), Spread: s, Home: brokers[0].Name()})
			if err != nil && !jsapi.Temporary(err) {
				t.Fatal(err)
			}
			return err == nil
		})
		for range 20 {
			if err := publish(1, 0); !errors.Is(err, nats.ErrNoResponders) {
				t.Fatalf("before the queue of %s was opened: %v", brokers[0].Name(), err)
			}
		}
		if err := publish(1, 2); err != nil {
			t.Fatal(err)
		}
		own, err := brokers[0].Lookup(deadline(t), opened.ID())
		if err == nil {
			_, err = own.Fence(deadline(t))
		}
		if err == nil {
			err = own.Unfence(deadline(t), topics)
		}
		if err != nil {
			t.Fatal(err)
		}
		all()
	}

	before, stop, acked := extentOf(t, queues[0]).Last, make(chan struct{}), make(chan geo.Offset)
	go func() {
		count := geo.Offset(0)
		for {
			select {
			case <-stop:
				acked <- count
				return
			default:
			}
			if _, err := publishKey(clients[2], keys[0]); err == nil {
				count++
			}
		}
	}()
	began := time.Now()
	if err := queues[0].Move(deadline(t), brokers[1].Name()); err != nil {
		t.Fatal(err)
	}
	took := time.Since(began)
	close(stop)
	count := <-acked
	leader, err := queues[0].Leader(deadline(t))
	if err != nil || leader != brokers[1].Name() {
		t.Fatalf("after the move the log is at %s, %v", leader, err)
	}
	end := extentOf(t, queues[0])
	if end.Last < before+count || uint64(end.Last) != end.Entries {
		t.Fatalf("%d entries were acknowledged after %d, and the log has %+v", count, before, end)
	}
	t.Logf("moved in %s while %d entries were acknowledged", took, count)
}
