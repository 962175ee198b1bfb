//go:build slow && memory

package chaos

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/node/messaging/rocketmq/remoting"
)

// slowPath dials connections that each read 200 kB/s while slow is set.
type slowPath struct{ slow atomic.Bool }

func (p *slowPath) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return slowConn{conn, p}, conn.(*net.TCPConn).SetReadBuffer(128 << 10)
}

type slowConn struct {
	net.Conn
	path *slowPath
}

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.path.slow.Load() {
		<-time.After(time.Duration(n) * time.Second / 200_000)
	}
	return n, err
}

// consumerKind creates the consumer with a number, and returns the function that starts it.
type consumerKind func(i int, path *slowPath, got *numberSet) (start func())

func (l *budgetLab) natsConsumer(create func(js jetstream.JetStream, i int) (jetstream.Consumer, error)) consumerKind {
	return func(i int, path *slowPath, got *numberSet) func() {
		consumer, err := create(l.connect(l.brokers[i%len(l.brokers)], nats.SetCustomDialer(path)), i)
		l.must(err)
		acknowledges := consumer.CachedInfo().Config.AckPolicy != jetstream.AckNonePolicy
		return func() {
			consuming, err := consumer.Consume(func(m jetstream.Msg) {
				got.add(m.Data())
				if acknowledges {
					_ = m.Ack() // otherwise it is redelivered
				}
			})
			l.must(err)
			l.t.Cleanup(consuming.Stop)
		}
	}
}

// group gives each client a durable consumer of its own.
func (l *budgetLab) group(stream string) consumerKind {
	return l.natsConsumer(func(js jetstream.JetStream, i int) (jetstream.Consumer, error) {
		return js.CreateConsumer(l.t.Context(), stream, jetstream.ConsumerConfig{Durable: fmt.Sprint("group", i)})
	})
}

// rocketMQConsumer is a push consumer with a group of its own.
func (l *budgetLab) rocketMQConsumer(i int, path *slowPath, got *numberSet) func() {
	conn, err := path.Dial("tcp", l.rocketMQ[i%len(l.brokers)])
	l.must(err)
	l.t.Cleanup(func() { conn.Close() })
	client := remotingClient{conn, bufio.NewReader(conn)}
	group := fmt.Sprint("group", i)
	_, err = client.call(remoting.Heartbeat, nil, fmt.Appendf(nil, `{"clientID": %q, "consumerDataSet": [{"groupName": %[1]q,
		"consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING", "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
		"subscriptionDataSet": [{"topic": "large", "subString": "*"}]}]}`, group))
	l.must(err)
	fields := remoting.Fields{"consumerGroup": group, "topic": "large", "queueId": "0", "maxMsgNums": "32", "sysFlag": "3", "suspendTimeoutMillis": "15000"}
	response, err := client.call(remoting.QueryOffset, fields, nil)
	l.must(err)
	next := response.Fields["offset"]
	consume := func() {
		for {
			fields["queueOffset"] = next
			fields["commitOffset"] = next
			response, err := client.call(remoting.PullMessage, fields, nil)
			if response == nil {
				return // the test has ended, or misses the messages
			}
			if err != nil {
				continue
			}
			const bodyOffset = 88
			for rest := response.Body; len(rest) > 0; rest = rest[binary.BigEndian.Uint32(rest):] {
				got.add(rest[bodyOffset:])
			}
			next = response.Fields["nextBeginOffset"]
		}
	}
	return func() { go consume() }
}

type remotingClient struct {
	conn net.Conn
	in   *bufio.Reader
}

// call returns the response to a request, or nil if the connection has failed.
func (c remotingClient) call(code int, fields remoting.Fields, body []byte) (*remoting.Command, error) {
	request := remoting.Command{Code: code, Fields: fields, Body: body}
	if _, err := c.conn.Write(request.Append(nil)); err != nil {
		return nil, err
	}
	for {
		response, size, err := remoting.ReadHeader(c.in)
		if err != nil {
			return nil, err
		}
		response.Body = make([]byte, size)
		if _, err := io.ReadFull(c.in, response.Body); err != nil {
			return nil, err
		}
		if response.Flag&remoting.FlagResponse == 0 {
			continue
		}
		if response.Code != 0 && response.Code != remoting.NoNewMessage {
			err = fmt.Errorf("request %d: %s", code, response.Remark)
		}
		return response, err
	}
}

// consumeSlowly publishes to consumers of which all but one are slow. That one must finish while the others have a backlog.
// Their path then recovers, and each must receive every message on its first connection. The fast consumer uses the first broker.
func (l *budgetLab) consumeSlowly(subject string, consumers, messages int, kind consumerKind) {
	l.flood(l.brokers, subject, 1, messages)
	path := &slowPath{}
	var slow []*numberSet
	var starts []func()
	for i := range consumers {
		slow = append(slow, newNumberSet())
		starts = append(starts, kind(i+1, path, slow[i]))
	}
	fast := newNumberSet()
	startFast := kind(0, &slowPath{}, fast)
	eachHas := func(want int) error {
		done := 0
		for _, got := range slow {
			if got.len() >= want {
				done++
			}
		}
		return atLeast(fmt.Sprintf("consumers with %d messages", want), done, consumers)
	}

	path.slow.Store(true)
	for _, start := range starts {
		start()
	}
	l.await("each slow consumer has a message", 3*time.Minute, func() error { return eachHas(1) })
	startFast()
	l.await("the fast consumer has finished", 15*time.Second, func() error { return atLeast("messages", fast.len(), messages) })
	path.slow.Store(false)
	l.await("all have finished", 5*time.Minute, func() error { return eachHas(messages) })
}

func TestSlowGroupsStayWithinMemoryBudget(t *testing.T) {
	withBudget(t, []string{"us-east"}, func(l *budgetLab) { l.consumeSlowly(budgetTopic, *slowConsumers, 8, l.group(Log)) })
}

func TestSlowOrderedConsumersStayWithinMemoryBudget(t *testing.T) {
	withBudget(t, []string{"us-east"}, func(l *budgetLab) {
		l.consumeSlowly(budgetTopic, *slowConsumers, 8, l.natsConsumer(func(js jetstream.JetStream, _ int) (jetstream.Consumer, error) {
			return js.OrderedConsumer(l.t.Context(), Log, jetstream.OrderedConsumerConfig{})
		}))
	})
}

func TestSlowRocketMQConsumersStayWithinMemoryBudget(t *testing.T) {
	withBudget(t, []string{"us-east"}, func(l *budgetLab) { l.consumeSlowly(budgetTopic, *slowConsumers, 8, l.rocketMQConsumer) })
}

func TestSlowConsumersOfClientStreamStayWithinMemoryBudget(t *testing.T) {
	withBudget(t, []string{"us-east"}, func(l *budgetLab) {
		own, err := l.connect(l.brokers[0]).CreateStream(l.t.Context(), jetstream.StreamConfig{Name: "OWN", Subjects: []string{"own"}})
		l.must(err)
		// Messages from another broker would wait behind those of slow clients, as docs/tuning.md states. The fast consumer
		// therefore connects to the stream's broker.
		if len(l.brokers) > 1 {
			leader := slices.Index(l.brokers, l.site(l.t, own.CachedInfo().Cluster.Leader))
			l.brokers = slices.Concat(l.brokers[leader:], l.brokers[:leader])
		}
		l.consumeSlowly("own", *slowConsumers/5, 24, l.group("OWN"))
	})
}
