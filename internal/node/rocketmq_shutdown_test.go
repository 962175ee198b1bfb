package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
)

// consumeUntilRefused pulls like a client that needs some time for the messages that it has, until a pull fails.
func (p *pushConsumer) consumeUntilRefused(commitAt time.Time) error {
	for {
		if time.Now().After(commitAt) {
			p.committed = p.next
		}
		response, err := p.try(remoting.PullMessage, remoting.Fields{
			"consumerGroup": "billing", "topic": "orders", "sysFlag": "3", "suspendTimeoutMillis": "15000",
			"queueOffset": fmt.Sprint(p.next), "commitOffset": fmt.Sprint(p.committed), "maxMsgNums": "1",
		}, "")
		if err != nil {
			return fmt.Errorf("a pull got no response: %w", err)
		}
		if response.Code == remoting.SystemError {
			return nil
		}
	}
}

func TestRocketMQShutdownTakesTheLastCommitsAndAnswersPulls(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	c.send("processed", "")
	consumer := c.startPushConsumer("FIRST", false)
	consumer.receive(1)
	refused := make(chan error, 1)
	go func() { refused <- consumer.consumeUntilRefused(time.Now().Add(time.Second)) }()
	w.stop("us-east")
	if err := <-refused; err != nil {
		t.Error(err)
	}

	w.start("us-east")
	w.await("us-east")
	c = w.remoting("us-east")
	c.send("next", "")
	consumer = c.startPushConsumer("FIRST", false)
	if got := consumer.receive(1)[0].body; got != "next" {
		t.Errorf("the first message after the restart is %q", got)
	}
	consumer.committed = consumer.next
	consumer.pull(1)
	c.awaitProgress("us-east", 3, 3)
}

// A client retries a send that has no response, so a stored message must have one.
func TestRocketMQShutdownAnswersEveryStoredSend(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	c.send("first", "")
	window := make(chan struct{}, 16)
	answered := make(chan int, 1)
	go func() {
		send := remoting.Command{Code: remoting.SendMessageV2, Fields: remoting.Fields{"b": "orders"}, Body: []byte("x")}
		for range window {
			_, _ = c.conn.Write(send.Append(nil)) // fails after the shutdown
		}
	}()
	go func() {
		defer close(window)
		for range cap(window) {
			window <- struct{}{}
		}
		for n := 1; ; n++ {
			response, size, err := remoting.ReadHeader(c.r)
			if err != nil || response.Code != remoting.Success {
				answered <- n
				return
			}
			_, _ = io.CopyN(io.Discard, c.r, int64(size)) // the next header fails too
			window <- struct{}{}
		}
	}()
	testkit.Await(t, startTimeout, func(context.Context) error {
		if w.lastOffset("us-east", "ORDERS@us-east") < 100 {
			return errors.New("the sends have not begun")
		}
		return nil
	})
	w.stop("us-east")
	want := <-answered
	w.start("us-east")
	w.await("us-east")
	if got := len(w.storedBodies("us-east")); got != want {
		t.Errorf("%d messages are stored, but %d sends have succeeded", got, want)
	}
}
