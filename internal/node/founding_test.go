package node_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// Two of three disks are lost, first while the third broker lags, and then while it runs.
func TestClusterRecoversAfterLosingMostDisks(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t, longOpenWait(t))
	survivor := brokers[2]
	replicateEvent := func(at geo.Region, text string) {
		w.nodes[at].Event(testRecord(text, text))
		w.awaitEvent("eu-west", "us-east", text)
	}
	loseDisks := func(stopped ...geo.Region) {
		w.wipe(brokers[0])
		w.wipe(brokers[1])
		w.start(append(stopped, brokers[:2]...)...)
		for _, name := range brokers {
			w.await(name)
		}
	}
	w.publish(w.client(survivor), 10)
	w.stop(survivor)
	w.awaitAccepted(w.client(brokers[0]))
	used := w.publish(w.client(brokers[0]), 20)
	w.holds("eu-west", orders.Stream(), used)
	replicateEvent(brokers[0], "missed by the survivor")

	loseDisks(survivor)
	next := w.awaitAccepted(w.client(brokers[0]))
	if next <= used {
		t.Errorf("offset %d was used again", next)
	}
	w.holds("eu-west", orders.Stream(), next)
	w.awaitEvent(survivor, "us-east", "missed by the survivor")
	replicateEvent(survivor, "after the first loss")

	loseDisks()
	w.holds("eu-west", orders.Stream(), w.awaitAccepted(w.client(survivor)))
	replicateEvent(survivor, "after the second loss")
	if offsets := w.awaitEqual(survivor, "eu-west"); !slices.Equal(offsets[:31], upTo(31)) {
		t.Errorf("the log has the offsets %v", offsets)
	}
}

// A rollout stops the next broker as soon as this one is ready.
func TestBrokerIsNotReadyUntilItsCopiesHaveCaughtUp(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	follower := brokers[0]
	if w.leader(follower) == follower {
		follower = brokers[1]
	}
	w.stop(follower)
	const messages = 100
	js := w.client(w.leader(brokers[2]))
	body := make([]byte, 512<<10)
	for i := range messages {
		rand.Read(body)
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			_, err := js.Publish(ctx, "orders.created.1", body, jetstream.WithMsgID(fmt.Sprint(i)))
			return err
		})
	}
	address := testkit.FreePort(t)
	w.cfgs[follower].Listen.Admin = address
	w.start(follower)
	testkit.Await(t, startTimeout, func(context.Context) error {
		answer, err := http.Get("http://" + address + "/readyz")
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return errors.New(answer.Status)
		}
		return nil
	})
	if own := must.Get(w.storage(follower).Copy(orders))(t).Range(); own.Last < messages {
		t.Errorf("it is ready with offsets %s of %d", own, messages)
	}
}
