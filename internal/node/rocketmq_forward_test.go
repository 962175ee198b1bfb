package node_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
)

// newRocketMQRegions starts us-east and eu-west with listeners.
func newRocketMQRegions(t *testing.T) *deployment {
	w := newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		quickFailover(c)
	}, "us-east", "eu-west")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	return w
}

func (w *deployment) drainUSEast() {
	w.t.Helper()
	if _, err := w.nodes["us-east"].Backend().DrainRegion(w.t.Context(), api.DrainRegionRequest{Region: "us-east"}, ignoreSteps); err != nil {
		w.t.Fatal(err)
	}
	w.awaitState("us-east", states.Drained, "eu-west")
}

func (w *deployment) failBackUSEast() {
	w.t.Helper()
	w.mustExecute("us-east", api.FailbackRequest{Region: "us-east"})
	w.awaitState("us-east", states.Up, "us-east")
}

// storedBodies returns the messages that a region has accepted.
func (w *deployment) storedBodies(region geo.Region) (bodies []string) {
	w.t.Helper()
	q := &remotingQueue{remotingClient: w.remoting(region), group: "reader"}
	end := q.call(remoting.MaxOffset, q.fields(), "", remoting.Success).Fields.Int("offset")
	for deadline := time.Now().Add(startTimeout); max(q.next, 1) < end && time.Now().Before(deadline); {
		more, _ := q.pull(1000)
		bodies = append(bodies, more...)
	}
	return bodies
}

// sendNumbers sends the numbers from first on, several at a time, until stop is closed. It returns the next number.
func (c *remotingClient) sendNumbers(first int, stop <-chan struct{}) (next int, err error) {
	const inFlight = 8
	for next = first; ; {
		_ = c.conn.SetDeadline(time.Now().Add(startTimeout))
		for range inFlight {
			send := remoting.Command{Code: remoting.SendMessageV2, Fields: remoting.Fields{"b": "orders"}, Body: []byte(strconv.Itoa(next))}
			if _, err := c.conn.Write(send.Append(nil)); err != nil {
				return next, err
			}
			next++
			time.Sleep(time.Millisecond)
		}
		for range inFlight {
			response, size, err := remoting.ReadHeader(c.r)
			if err != nil {
				return next, err
			}
			if response.Code != remoting.Success {
				return next, fmt.Errorf("a send before number %d failed: %s", next, response.Remark)
			}
			if _, err := io.CopyN(io.Discard, c.r, int64(size)); err != nil {
				return next, err
			}
		}
		select {
		case <-stop:
			return next, nil
		default:
		}
	}
}

func TestRocketMQKeepsTheOrderOfSendsAcrossDrainAndFailback(t *testing.T) {
	t.Parallel()
	w := newRocketMQRegions(t)
	c := w.remoting("us-east")
	c.send("0", "")
	stop, failed := make(chan struct{}), make(chan error, 1)
	sent := 0
	go func() {
		var err error
		sent, err = c.sendNumbers(1, stop)
		failed <- err
	}()
	awaitGrowth := func(region geo.Region) {
		t.Helper()
		before := w.lastOffset(region, "ORDERS@"+string(region))
		testkit.Await(t, startTimeout, func(context.Context) error {
			if len(failed) == 0 && w.lastOffset(region, "ORDERS@"+string(region)) < before+20 {
				return fmt.Errorf("%s stores no messages", region)
			}
			return nil
		})
	}
	w.drainUSEast()
	awaitGrowth("eu-west")
	w.failBackUSEast()
	awaitGrowth("us-east")
	close(stop)
	if err := <-failed; err != nil {
		t.Fatal(err)
	}

	home, away := w.storedBodies("us-east"), w.storedBodies("eu-west")
	drainedAt, _ := strconv.Atoi(away[0])
	all := slices.Insert(home, min(drainedAt, len(home)), away...)
	for i, body := range all {
		if body != strconv.Itoa(i) {
			t.Fatalf("message %d is %s; eu-west has %d messages from %d on", i, body, len(away), drainedAt)
		}
	}
	if len(all) != sent {
		t.Errorf("%d messages are stored, but %d were sent", len(all), sent)
	}
}

// batchOf returns the body of a batch.
func batchOf(bodies ...string) string {
	var b []byte
	for _, body := range bodies {
		b = binary.BigEndian.AppendUint32(b, uint32(22+len(body)))
		b = append(b, make([]byte, 12)...)
		b = binary.BigEndian.AppendUint32(b, uint32(len(body)))
		b = append(b, body+"\x00\x00"...)
	}
	return string(b)
}

func TestRocketMQDrainedRegionForwardsEveryKindOfSend(t *testing.T) {
	t.Parallel()
	w := newRocketMQRegions(t)
	c := w.remoting("us-east")
	end := func(begun *remoting.Command, outcome int) {
		t.Helper()
		fields := remoting.Fields{"transactionId": begun.Fields["transactionId"], "commitOrRollback": fmt.Sprint(outcome)}
		c.call(remoting.EndTransaction, fields, "", remoting.Success)
	}
	begunBefore := c.beginTransaction("begun before", "", remoting.Success)
	w.drainUSEast()
	away := &remotingQueue{remotingClient: w.remoting("eu-west"), group: "reader"}

	large := strings.Repeat("x", 600<<10) // two exceed max_payload
	c.call(remoting.SendBatch, remoting.Fields{"b": "orders"}, batchOf("first", large, large, "last"), remoting.Success)
	away.receive("first", large, large, "last")
	oneWay := remoting.Command{Code: remoting.SendMessageV2, Flag: remoting.FlagOneway, Fields: remoting.Fields{"b": "orders"}, Body: []byte("one-way")}
	if _, err := c.conn.Write(oneWay.Append(nil)); err != nil {
		t.Fatal(err)
	}
	away.receive("one-way")
	recalled := c.send("recalled", "TIMER_DELAY_SEC\x01600\x02").Fields["recallHandle"]
	c.call(remoting.RecallMessage, remoting.Fields{"recallHandle": recalled}, "", remoting.Success)
	c.send("delayed", "TIMER_DELAY_MS\x01100\x02")
	away.receive("delayed")
	end(c.beginTransaction("rolled back", "", remoting.Success), remoting.TransactionUndo)
	end(c.beginTransaction("committed", "", remoting.Success), remoting.TransactionDone)
	away.receive("committed")
	end(begunBefore, remoting.TransactionDone)
	away.receive("begun before")
	c.call(remoting.SendMessageV2, remoting.Fields{"b": "orders"}, strings.Repeat("x", 2<<20), remoting.IllegalMessage)

	// A client keeps the route of the failover for up to 30 s.
	w.failBackUSEast()
	away.call(remoting.SendMessageV2, remoting.Fields{"b": "orders", "n": "us-east+"}, "after failback", remoting.Success)
	if got := w.storedBodies("us-east"); !slices.Equal(got, []string{"after failback"}) {
		t.Errorf("us-east has stored %.20q", got)
	}
	w.stop("us-east")
	away.call(remoting.SendMessageV2, remoting.Fields{"b": "orders", "n": "us-east+"}, "stopped", remoting.Success)
	away.receive("stopped")
}

// The client needs the rest of its 3 s to try another broker, so the send is not repeated until its deadline.
func TestRocketMQDrainedRegionRefusesSendsThatNobodyCanTake(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		quickFailover(c)
		if c.Region == "eu-west" {
			c.Listen.RocketMQ = ""
		}
	}, "us-east", "eu-west")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	c := w.remoting("us-east")
	w.drainUSEast()
	testkit.Await(t, startTimeout, func(context.Context) error { // the machine may stall during one attempt
		began := time.Now()
		reason := c.call(remoting.SendMessageV2, remoting.Fields{"b": "orders"}, "1", remoting.Unavailable).Remark
		if took := time.Since(began); took > 2*time.Second || !strings.Contains(reason, "no RocketMQ listener") {
			return fmt.Errorf("refused after %v: %s", took, reason)
		}
		return nil
	})
}

func TestRocketMQRemovedRegionForwardsSends(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		quickFailover(c)
	}, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	c := w.remoting("us-east")
	c.send("before", "")
	w.mustExecute("us-east", api.RemoveRegionRequest{Region: "us-east", By: "us-east"})
	w.awaitRegions("eu-west", "ap-south", "eu-west")
	c.send("after", "")
}

func TestRocketMQDrainedRegionForwardsDeadLetters(t *testing.T) {
	t.Parallel()
	w := newRocketMQRegions(t)
	c := w.remoting("us-east")
	c.send("1", "")
	consumer := c.startPushConsumer("FIRST", false)
	m := consumer.receive(1)[0]
	w.drainUSEast()
	testkit.Await(t, startTimeout, func(context.Context) error { // until the dead-letter log is open
		fields := remoting.Fields{"group": "billing", "offset": fmt.Sprint(m.location), "delayLevel": "-1"}
		if response := c.call(remoting.SendBack, fields, "", remoting.Success, remoting.SystemError); response.Code != remoting.Success {
			return fmt.Errorf("sending back: %s", response.Remark)
		}
		return nil
	})
	w.awaitDeadLetters("billing--orders", 1)
}
