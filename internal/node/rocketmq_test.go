package node_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
)

// These tests cover requests and failures that the Go client, which test/rocketmq uses, cannot produce.

// remotingClient sends one request at a time.
type remotingClient struct {
	t      testing.TB
	conn   net.Conn
	r      *bufio.Reader
	opaque int32
	key    string // the access key with which it signs requests, if any
	old    bool   // it has the version of the Java client 4.9.4 instead of 4.9.8
}

func withRocketMQ(c *configs.Config) {
	c.Listen.RocketMQ, c.Logs[0].Later = "127.0.0.1:0", time.Hour
}

func (w *deployment) remoting(at geo.Region) (c *remotingClient) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		conn, err := net.Dial("tcp", w.nodes[at].RocketMQ())
		if err != nil {
			return err
		}
		w.t.Cleanup(func() { conn.Close() })
		c = &remotingClient{t: w.t, conn: conn, r: bufio.NewReader(conn)}
		_, err = c.try(remoting.Route, remoting.Fields{"topic": "orders"}, "")
		return err
	})
	return c
}

func (c *remotingClient) try(code int, fields remoting.Fields, body string) (*remoting.Command, error) {
	c.opaque++
	_ = c.conn.SetDeadline(time.Now().Add(startTimeout))
	if c.key != "" {
		signed := remoting.Fields{"AccessKey": c.key}
		maps.Copy(signed, fields)
		signed["Signature"] = (&remoting.Command{Fields: signed, Body: []byte(body)}).Signature("secret")
		fields = signed
	}
	frame := (&remoting.Command{Code: code, Opaque: c.opaque, Fields: fields, Body: []byte(body)}).Append(nil)
	if !c.old {
		frame = bytes.Replace(frame, []byte(`"version":401`), []byte(`"version":409`), 1)
	}
	_, err := c.conn.Write(frame)
	for err == nil {
		var response *remoting.Command
		var size int
		if response, size, err = remoting.ReadHeader(c.r); err == nil {
			response.Body = make([]byte, size)
			if _, err = io.ReadFull(c.r, response.Body); err == nil && response.Flag == remoting.FlagResponse {
				return response, nil
			}
		}
	}
	return nil, err
}

// call sends a request, and checks that the response has one of the wanted codes.
func (c *remotingClient) call(code int, fields remoting.Fields, body string, want ...int) *remoting.Command {
	c.t.Helper()
	response, err := c.try(code, fields, body)
	if err != nil || !slices.Contains(want, response.Code) {
		c.t.Fatalf("request %d: got %+v, %v; want code %d", code, response, err, want)
	}
	return response
}

func (c *remotingClient) send(body, properties string) *remoting.Command {
	c.t.Helper()
	return c.call(remoting.SendMessageV2, remoting.Fields{"a": "shop", "b": "orders", "i": "UNIQ_KEY\x01ID" + body + "\x02" + properties}, body, remoting.Success)
}

// remotingQueue is a consumer's position in a queue of the topic orders.
type remotingQueue struct {
	*remotingClient
	group string
	// broker is the name that requests carry, and id the queue.
	broker string
	id     int
	next   int64
	// retries is the reconsume count of the last message.
	retries int
}

// subscribe sends the heartbeat of a consumer of the topic orders.
func (c *remotingClient) subscribe(group, consumeType, model string) {
	c.t.Helper()
	const format = `{"clientID":%q,"consumerDataSet":[{"groupName":%q,"consumeType":%q,"messageModel":%q,"subscriptionDataSet":[{"topic":"orders","subString":"*"}]}]}`
	c.call(remoting.Heartbeat, nil, fmt.Sprintf(format, c.conn.LocalAddr(), group, consumeType, model), remoting.Success)
}

// consume starts a push consumer at the first offset, as the Java client does.
func (c *remotingClient) consume(group string, orderly bool) *remotingQueue {
	c.t.Helper()
	c.subscribe(group, "CONSUME_PASSIVELY", "CLUSTERING")
	if orderly {
		c.call(remoting.LockQueues, nil, `{"consumerGroup":"`+group+`","mqSet":[]}`, remoting.Success)
	}
	offset := c.call(remoting.QueryOffset, remoting.Fields{"consumerGroup": group, "topic": "orders"}, "", remoting.Success, remoting.NoOffset)
	return &remotingQueue{remotingClient: c, group: group, next: offset.Fields.Int("offset")}
}

// pull returns the bodies and locations of up to limit messages, and commits nothing.
func (q *remotingQueue) pull(limit int) (bodies []string, locations []string) {
	q.t.Helper()
	response := q.call(remoting.LitePull, remoting.Fields{
		"consumerGroup": q.group, "topic": "orders", "queueOffset": fmt.Sprint(q.next), "maxMsgNums": strconv.Itoa(limit), "sysFlag": "4", "subscription": "*",
		"bname": q.broker, "queueId": strconv.Itoa(q.id),
	}, "", remoting.Success, remoting.NoNewMessage)
	q.next = response.Fields.Int("nextBeginOffset")
	for b := response.Body; len(b) > 0; b = b[binary.BigEndian.Uint32(b):] {
		bodies, locations = append(bodies, string(b[88:][:binary.BigEndian.Uint32(b[84:])])), append(locations, fmt.Sprint(binary.BigEndian.Uint64(b[28:])))
		q.retries = int(binary.BigEndian.Uint32(b[72:]))
	}
	return bodies, locations
}

// receive pulls until it has the wanted messages, and returns their locations.
func (q *remotingQueue) receive(want ...string) (locations []string) {
	q.t.Helper()
	var got []string
	for deadline := time.Now().Add(startTimeout); len(got) < len(want) && time.Now().Before(deadline); {
		bodies, more := q.pull(len(want) - len(got))
		got, locations = append(got, bodies...), append(locations, more...)
	}
	if !slices.Equal(got, want) {
		q.t.Fatalf("group %s received %q, want %q", q.group, got, want)
	}
	return locations
}

func (q *remotingQueue) commit() {
	q.t.Helper()
	fields := q.fields()
	fields["commitOffset"] = fmt.Sprint(q.next)
	q.call(remoting.UpdateOffset, fields, "", remoting.Success)
}

func (q *remotingQueue) fields() remoting.Fields {
	return remoting.Fields{"consumerGroup": q.group, "topic": "orders", "bname": q.broker, "queueId": strconv.Itoa(q.id)}
}

func TestRocketMQRedeliversUncommittedMessages(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	c.send("1", "")
	q := c.consume("billing", false)
	q.receive("1")
	q.commit()
	c.send("2", "")
	before := q.next
	q.receive("2")
	q.next = before // the response was lost
	q.receive("2")
	c.conn.Close()
	q = w.remoting("us-east").consume("billing", false)
	location := q.receive("2")[0]
	if q.retries != 0 {
		t.Errorf("a message that has not failed has the reconsume count %d", q.retries)
	}

	progress := func(want string) {
		t.Helper()
		testkit.Await(t, startTimeout, func(context.Context) error {
			if got := q.call(remoting.ConsumeStats, remoting.Fields{"consumerGroup": "billing"}, "", remoting.Success).Body; !strings.Contains(string(got), want) {
				return fmt.Errorf("the progress is %s, not %s", got, want)
			}
			return nil
		})
	}
	progress(`{"brokerName":"us-east","queueId":0,"topic":"orders"}:{"brokerOffset":3,"consumerOffset":2,`)
	q.call(remoting.SendBack, remoting.Fields{"group": "billing", "offset": location, "delayLevel": "1"}, "", remoting.Success)
	q.commit()
	q.receive("2")
	if q.retries != 1 {
		t.Errorf("a message that has failed once has the reconsume count %d", q.retries)
	}
	testkit.Await(t, startTimeout, func(context.Context) error { // until the dead-letter log is open
		response, err := q.try(remoting.SendMessage, remoting.Fields{"topic": "%RETRY%billing", "maxReconsumeTimes": "1", "properties": "UNIQ_KEY\x01ID2\x02"}, "2")
		if err == nil && response.Code != remoting.Success {
			err = errors.New(response.Remark)
		}
		return err
	})
	w.awaitDeadLetters("billing--orders", 1)
	progress(`"brokerOffset":3,"consumerOffset":3,`)
}

// A client must not receive later messages of a queue while another has earlier ones.
func TestRocketMQKeepsOrderAcrossClients(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	first, second := w.remoting("us-east"), w.remoting("us-east")
	first.send("1", "")
	one, two := first.consume("ledger", true), second.consume("ledger", true)
	one.receive("1")
	first.send("2", "")
	for range 5 {
		if got, _ := two.pull(10); len(got) > 0 {
			t.Fatalf("the second client received %q while the first was processing", got)
		}
	}
	one.commit()
	two.receive("2")
	first.send("3", "")
	second.conn.Close() // it may still be processing, so its message waits for the ack wait
	one.receive("2", "3")
}

func TestRocketMQTimersAndRecall(t *testing.T) {
	t.Parallel()
	c := newDeployment(t, withRocketMQ, "us-east").remoting("us-east")
	recalled := c.send("recalled", "TIMER_DELAY_SEC\x012\x02").Fields["recallHandle"]
	c.call(remoting.RecallMessage, remoting.Fields{"recallHandle": recalled}, "", remoting.Success)
	delivered := c.send("timer", fmt.Sprintf("TIMER_DELIVER_MS\x01%d\x02", time.Now().Add(3*time.Second).UnixMilli())).Fields["recallHandle"]
	c.send("now", "")
	(&remotingQueue{remotingClient: c, group: "reader"}).receive("now", "timer")
	c.call(remoting.RecallMessage, remoting.Fields{"recallHandle": delivered}, "", remoting.SystemError)
	c.call(remoting.RecallMessage, remoting.Fields{"recallHandle": "?"}, "", remoting.SystemError)
}

func TestRocketMQRefusesWithAReason(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	for _, test := range []struct {
		code   int
		fields remoting.Fields
		body   string
		want   int
		reason string
	}{
		{remoting.Route, remoting.Fields{"topic": "other"}, "", remoting.NoTopic, "no log in us-east stores topic other"},
		{remoting.UpdateTopic, remoting.Fields{"topic": strings.Repeat("x", 128)}, "", remoting.NoTopic, "1 to 127 bytes"},
		{25, nil, "rocketmqHome=/", remoting.Unsupported, "does not support request 25"},
		{remoting.Heartbeat, nil, strings.Repeat(" ", 1<<20+1), remoting.IllegalMessage, "the limit is 1048576"},
		{remoting.Heartbeat, nil, "{", remoting.SystemError, "invalid heartbeat"},
		{remoting.CheckConfig, nil, `{"subscriptionData":{"expressionType":"SQL92","subString":"a >"}}`, remoting.InvalidFilter, ""},
		{remoting.SendBatch, remoting.Fields{"b": "orders"}, "short", remoting.IllegalMessage, "truncated"},
		{remoting.SendMessageV2, remoting.Fields{"b": "orders"}, strings.Repeat("x", 15<<20), remoting.IllegalMessage, "payload"},
		{remoting.SendMessageV2, remoting.Fields{"b": "orders", "i": strings.Repeat("x", 1<<15)}, "", remoting.IllegalMessage, "the limit is 32767"},
		{remoting.UpdateOffset, remoting.Fields{"consumerGroup": "g", "topic": "orders", "queueId": "1", "commitOffset": "7"}, "", remoting.SystemError, "no queue 1 in us-east"},
		{remoting.PullMessage, remoting.Fields{"consumerGroup": "g", "topic": "orders"}, "", remoting.NoSubscription, "no heartbeat"},
		{remoting.PullMessage, remoting.Fields{"consumerGroup": "g", "topic": "orders", "sysFlag": "4", "queueOffset": "1000000000000000"}, "", remoting.NoGroup, "stop the consumer"},
	} {
		if got := c.call(test.code, test.fields, test.body, test.want).Remark; !strings.Contains(got, test.reason) {
			t.Errorf("request %d: got %q, want %q", test.code, got, test.reason)
		}
	}
	if _, err := c.conn.Write([]byte("GET / HTTP/1.1\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	if _, err := c.r.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after a malformed frame, the connection stayed open: %v", err)
	}
}

func TestRocketMQStopsDeliveringToRevokedKeys(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	q := c.consume("billing", false)
	q.pull(1)
	pulled := make(chan error, 1)
	go func() {
		_, err := c.try(remoting.PullMessage, remoting.Fields{
			"consumerGroup": "billing", "topic": "orders", "queueOffset": fmt.Sprint(q.next), "sysFlag": "6", "suspendTimeoutMillis": "15000",
		}, "")
		pulled <- err
	}()
	withKeys := *w.cfgs["us-east"]
	withKeys.RocketMQ.AccessKeys = []configs.AccessKey{{Key: "other", Secret: "secret"}}
	w.nodes["us-east"].Reload(&withKeys, nil)
	w.remoting("us-east").call(remoting.Heartbeat, nil, "{}", remoting.NoPermission)
	w.publish(w.client("us-east"), 1)
	if err := <-pulled; err == nil {
		t.Error("the connection was served after it lost its access")
	}
}

// A client abandons a removed queue at its next rebalance, together with the messages of its last pull.
func TestRocketMQDeliversNothingToRemovedQueues(t *testing.T) {
	t.Parallel()
	c := newDeployment(t, withRocketMQ, "us-east").remoting("us-east")
	q := c.consume("billing", false)
	q.pull(1)
	c.send("1", "")
	c.call(remoting.PullMessage, remoting.Fields{
		"consumerGroup": "billing", "topic": "orders", "queueId": "1", "queueOffset": fmt.Sprint(q.next), "sysFlag": "6", "suspendTimeoutMillis": "15000",
	}, "", remoting.NoNewMessage)
	q.receive("1")
}
