package broker

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/cluster"
	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func TestLogKeepsItsConsumerAndSealsWhenItsCopiesChange(t *testing.T) {
	t.Parallel()
	brokers := openCluster(t)
	names := []string{brokers[0].Name(), brokers[1].Name(), brokers[2].Name()}
	cfg := logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}}
	l := must.Get(brokers[0].OpenOrigin(deadline(t), cfg))(t)
	must.NoError(t, l.PutSeal(deadline(t), sealOf(0)))
	js := must.Get(testkit.JetStream(connect(t, brokers[2])))(t)
	var consumer jetstream.Consumer
	must.Eventually(t, time.Minute, func() (err error) {
		consumer, err = js.CreateOrUpdateConsumer(t.Context(), orders.Stream(), jetstream.ConsumerConfig{Durable: "billing", AckWait: 3 * time.Second})
		return err
	})

	published := 0
	expectCopies := func(want ...string) {
		t.Helper()
		must.Eventually(t, time.Minute, func() error {
			info, err := l.info(t.Context())
			if err != nil {
				return err
			}
			var got []string
			for _, c := range cluster.Copies(info, "") {
				got = append(got, c.Broker)
			}
			if slices.Sort(got); !slices.Equal(got, want) || info.Config.Replicas != len(want) {
				return fmt.Errorf("%q have its %d copies, want %q", got, info.Config.Replicas, want)
			}
			return nil
		})
		published++
		body := fmt.Sprint(published)
		must.Eventually(t, time.Minute, func() error {
			_, err := js.Publish(t.Context(), "orders.new", []byte(body), jetstream.WithMsgID(body))
			return err
		})
		var m jetstream.Msg
		must.Eventually(t, time.Minute, func() (err error) {
			m, err = consumer.Next(jetstream.FetchMaxWait(time.Second))
			return err
		})
		if string(m.Data()) != body {
			t.Fatalf("the consumer continues with %s, want %s", m.Data(), body)
		}
		must.NoError(t, m.DoubleAck(deadline(t)))
	}
	expectCopies(names[0])

	cfg.Replicas = 3
	must.Get(brokers[1].OpenOrigin(deadline(t), cfg))(t)
	expectCopies(names...)
	if err := l.Move(deadline(t), names[1]); !errors.Is(err, logstore.ErrCopies) {
		t.Fatalf("a replicated log was pinned: %v", err)
	}
	must.NoError(t, l.KeepCopies(deadline(t), 2))
	expectCopies(names[:2]...)
	must.NoError(t, l.MoveCopy(deadline(t), names[0], names[2]))
	expectCopies(names[1:]...)
	must.NoError(t, l.KeepCopies(deadline(t), 1))
	must.NoError(t, l.Move(deadline(t), names[2]))
	expectCopies(names[2])

	member, _ := brokers[2].Membership().Find(names[2])
	must.NoError(t, brokers[2].Membership().Evacuate(deadline(t), member, func([]jsapi.Assignment) {}))
	expectCopies(names[0])
	must.NoError(t, brokers[2].Close())
	if seals, err := l.Seals(deadline(t), 0, 0); err != nil || len(seals) != 1 {
		t.Fatalf("the log has the seals %v, %v", seals, err)
	}
}
