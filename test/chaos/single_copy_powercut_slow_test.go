//go:build slow

package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/testkit"
)

// A broker with the only copy of its data loses power under load, first alone and then with all other brokers. With
// flush: sync every acknowledged message survives. With flush: async some are lost, but no offset is reused.
func TestSlowSoleCopiesLosePower(t *testing.T) {
	t.Run("single, flush sync", func(t *testing.T) { soleCopiesLosePower(t, configs.ModeSingle, 1, configs.FlushSync) })
	t.Run("single, flush async", func(t *testing.T) { soleCopiesLosePower(t, configs.ModeSingle, 1, configs.FlushAsync) })
	t.Run("multi-master, flush sync", func(t *testing.T) { soleCopiesLosePower(t, configs.ModeMultiMaster, 3, configs.FlushSync) })
}

func soleCopiesLosePower(t *testing.T, mode configs.Mode, brokers int, flush configs.Flush) {
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	r := StartRegions(t, Options{
		Regions: []string{"us-east"}, Brokers: map[string]int{"us-east": brokers}, PowerCuts: true,
		Configure: func(c *configs.Config) {
			if c.Logs[0].Mode, c.Logs[0].Flush = mode, flush; brokers > 1 {
				c.Logs[0].Queues, c.Logs[0].Key.Token = brokers, 3
			}
		},
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	written := make(chan writtenKeys, 1)
	var clients []jetstream.JetStream
	for _, s := range r.sites {
		clients = append(clients, connect(t, s.Region))
	}
	go func() { written <- writeKeys(ctx, clients...) }()
	nodes := r.Nodes("us-east")
	for _, cut := range [][]string{nodes[:1], nodes} {
		after(t, 2*time.Second)
		loseTail := markTail(t, r.sites[0])
		after(t, time.Second+time.Duration(rng.Int64N(int64(time.Second))))
		if r.PowerCut(t, rng, cut...); flush == configs.FlushAsync {
			loseTail()
		}
		launched := time.Now()
		for _, name := range cut {
			r.Launch(t, name)
		}
		for _, name := range cut {
			r.site(t, name).awaitReady(t)
		}
		t.Logf("%d brokers are ready after %s", len(cut), time.Since(launched))
	}
	after(t, time.Second)
	stop()
	all := <-written
	lost := missing(t, r.site(t, nodes[0]).Region, all)
	t.Logf("%d messages were acknowledged in %d streams, and %d of them are lost", all.count(), len(all.streams), lost)
	checkLoss(t, flush, lost)
	if len(all.streams) != brokers {
		t.Errorf("%d streams were written, want %d", len(all.streams), brokers)
	}
	if flush == configs.FlushSync {
		recorded(t, r, nodes[0], control.LogEpoch, "No acknowledged entry is missing")
	}
}

// Of two logs on one broker, the one with flush: sync keeps every acknowledged message. The other one reuses no offset.
func TestSlowPowerCutWithMixedFlushPolicies(t *testing.T) {
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	r := StartRegions(t, Options{Regions: []string{"us-east"}, PowerCuts: true, Configure: func(c *configs.Config) {
		c.Logs[0].Flush = configs.FlushSync
		clicks := c.Logs[0]
		clicks.Name, clicks.Topics, clicks.Flush = "CLICKS", []geo.Topic{"clicks.>"}, configs.FlushAsync
		c.Logs = append(c.Logs, clicks)
	}})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	kinds := map[string]chan writtenKeys{"orders.created.": make(chan writtenKeys, 1), "clicks.": make(chan writtenKeys, 1)}
	for topic, written := range kinds {
		client := connect(t, r.sites[0].Region)
		go func() { written <- writeKeysTo(ctx, topic, client) }()
	}
	after(t, 3*time.Second)
	after(t, time.Second+time.Duration(rng.Int64N(int64(time.Second))))
	r.PowerCut(t, rng, "us-east")
	r.Restart(t, "us-east")
	after(t, time.Second)
	stop()
	for topic, written := range kinds {
		all := <-written
		lost := missing(t, r.sites[0].Region, all)
		t.Logf("%s: %d messages were acknowledged, and %d of them are lost", topic, all.count(), lost)
		if topic != "clicks." { // each sync of ORDERS also stores the clicks, so they may or may not have lost any
			checkLoss(t, configs.FlushSync, lost)
		}
		if len(all.streams) != 1 {
			t.Errorf("%s: %d streams were written, want 1", topic, len(all.streams))
		}
	}
}

// checkLoss requires that a power cut lost acknowledged messages if and only if the log has flush: async.
func checkLoss(t *testing.T, flush configs.Flush, lost int) {
	t.Helper()
	if flush == configs.FlushSync && lost > 0 {
		t.Errorf("I1: a log with flush: sync lost %d acknowledged messages", lost)
	}
	if flush == configs.FlushAsync && lost == 0 {
		t.Error("the power cut lost nothing of a log with flush: async, so recovery was not tested")
	}
}

// missing counts the acknowledged messages that are gone.
func missing(t *testing.T, broker Region, all writtenKeys) int {
	t.Helper()
	js := connect(t, broker)
	var lost atomic.Int64
	var query sync.WaitGroup
	slots := make(chan struct{}, 16)
	for name, entries := range all.streams {
		for offset, want := range entries {
			slots <- struct{}{}
			query.Go(func() {
				defer func() { <-slots }()
				err := testkit.Eventually(t, time.Minute, func(ctx context.Context) error {
					got, err := entryAt(ctx, js, name, offset)
					if got == "" && err == nil {
						lost.Add(1)
					} else if err == nil && got != want {
						t.Errorf("I4: %q was acknowledged at offset %d of %s, which has %q", want, offset, name, got)
					}
					return err
				})
				if err != nil {
					t.Errorf("offset %d of %s: %v", offset, name, err)
				}
			})
		}
	}
	query.Wait()
	return int(lost.Load())
}

// entryAt returns the subject and body of an entry, or "" if there is none.
func entryAt(ctx context.Context, js jetstream.JetStream, stream string, offset uint64) (string, error) {
	s, err := js.Stream(ctx, stream)
	if err != nil {
		return "", err
	}
	m, err := s.GetMsg(ctx, offset)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return m.Subject + " " + string(m.Data), nil
}
