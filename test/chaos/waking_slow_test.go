//go:build slow

package chaos

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo/jserr"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// rocketMQSender sends single messages to a RocketMQ listener.
type rocketMQSender struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func (s rocketMQSender) send() {
	request := remoting.Command{Code: remoting.SendMessageV2, Fields: remoting.Fields{"a": "shop", "b": "orders"}, Body: []byte("x")}
	must.Get(s.conn.Write(request.Append(nil)))(s.t)
}

// succeeded waits for the response to a send.
func (s rocketMQSender) succeeded() bool {
	must.NoError(s.t, s.conn.SetReadDeadline(time.Now().Add(testkit.RequestTimeout)))
	response, size, err := remoting.ReadHeader(s.in)
	must.NoError(s.t, err)
	must.Get(io.CopyN(io.Discard, s.in, int64(size)))(s.t)
	return response.Code == remoting.Success
}

// publishResult returns the result of an asynchronous publish.
func publishResult(t *testing.T, future jetstream.PubAckFuture) error {
	t.Helper()
	select {
	case <-future.Ok():
		return nil
	case err := <-future.Err():
		return err
	case <-time.After(testkit.RequestTimeout):
		t.Fatal("a publish got no reply")
		return nil
	}
}

// Publishes wait in the sockets of a frozen region, so it handles them the moment that it wakes.
func TestSlowWakingRegionAsksBeforeItAcknowledges(t *testing.T) {
	t.Parallel()
	all := []string{"us-east", "eu-west", "ap-south"}
	var listener string
	r := StartRegions(t, Options{Configure: func(c *configs.Config) {
		c.Listen.RocketMQ = testkit.FreePort(t)
		if c.Region == "us-east" {
			listener = c.Listen.RocketMQ
		}
	}})
	awaitJoined(t, r, all...)
	js := connect(t, r.site(t, "us-east").Region)
	conn := must.Get(net.Dial("tcp", listener))(t)
	defer conn.Close()
	rocketMQ := rocketMQSender{t: t, conn: conn, in: bufio.NewReader(conn)}
	testkit.Await(t, time.Minute, func(context.Context) error {
		rocketMQ.send()
		if !rocketMQ.succeeded() {
			return errors.New("the listener refuses sends")
		}
		return nil
	})

	// No region can fail over while all are frozen, so the publish is only delayed.
	for _, region := range all {
		r.Stop(t, region)
	}
	time.Sleep(4 * time.Second)
	delayed := must.Get(js.PublishAsync("orders.created", nil))(t)
	for _, region := range all {
		r.Continue(t, region)
	}
	if err := publishResult(t, delayed); err != nil {
		t.Errorf("a pause without a failover failed a publish: %v", err)
	}

	awaitJoined(t, r, all...)
	r.Stop(t, "us-east")
	r.AwaitFailover(t, time.Minute, "us-east", "eu-west", "eu-west", "ap-south")
	late := must.Get(js.PublishAsync("orders.created", nil))(t)
	rocketMQ.send()
	r.Continue(t, "us-east")

	var refusal *jetstream.APIError
	if err := publishResult(t, late); !errors.As(err, &refusal) || (refusal.ErrorCode != jserr.FailedOver && refusal.ErrorCode != jserr.Paused) {
		t.Errorf("a region that has failed over answered a NATS publish with the error %v", err)
	}
	if rocketMQ.succeeded() { // the listener may have forwarded it
		forwarded := must.Get(connect(t, r.site(t, "eu-west").Region).Stream(t.Context(), stream("eu-west")))(t)
		if forwarded.CachedInfo().State.Msgs == 0 {
			t.Error("a region that has failed over acknowledged a RocketMQ send")
		}
	}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		_, err := js.Publish(ctx, "orders.created", nil)
		return err
	})
}
