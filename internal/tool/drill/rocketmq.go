package drill

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"time"

	"geomq/internal/node/messaging/rocketmq/remoting"
)

// The defaults of RocketMQ's Java client.
const (
	routeInterval = 30 * time.Second
	sendTimeout   = 3 * time.Second
	sendAttempts  = 3
)

// rocketMQProducer sends synchronously, and chooses queues as RocketMQ's Java client does. It is not safe for concurrent
// use.
type rocketMQProducer struct {
	access      RocketMQAccess
	nameServers []string
	conns       map[string]net.Conn // by address
	opaque      int32

	queues  []queue // the writable queues of the route, by broker name
	fetched time.Time
	next    int // index of the queue for the next message without a key
}

type queue struct {
	broker, address string
	id              int
}

// addRocketMQ adds the two kinds of RocketMQ producers. One without keys retries at another broker. One that selects a
// queue by key cannot, and depends on the next refresh of its route.
func (p *Probes) addRocketMQ() {
	plain := p.newRocketMQProducer()
	p.addRocketMQPath(ClientRocketMQ, plain.send)

	keyed := p.newRocketMQProducer()
	index := -1 // a key always selects the same position in the route
	p.addRocketMQPath(ClientRocketMQKeyed, func(ctx context.Context, id string) error {
		if err := keyed.refresh(ctx); err != nil {
			return err
		}
		if index < 0 {
			index = max(slices.IndexFunc(keyed.queues, func(q queue) bool { return q.broker == string(p.plan.region) }), 0)
		}
		return keyed.sendTo(ctx, keyed.queues[index%len(keyed.queues)], id)
	})
}

func (p *Probes) newRocketMQProducer() *rocketMQProducer {
	producer := &rocketMQProducer{access: p.access.RocketMQ, nameServers: p.plan.nameServers, conns: map[string]net.Conn{}}
	p.closers = append(p.closers, producer.close)
	return producer
}

func (p *Probes) addRocketMQPath(client string, attempt func(context.Context, string) error) {
	p.probers = append(p.probers, &prober{path: Path{Client: client, Target: p.access.RocketMQ.Topic}, skip: SkipRocketMQ, attempt: attempt})
}

// check verifies the topic, the access key, and the permission to publish to subjects.
//
// The protocol has no send that stores nothing, so check recalls a message that cannot exist. A listener checks the
// permission for the subject in the handle first, and then fails with SystemError.
func (r *rocketMQProducer) check(ctx context.Context, subjects string) error {
	if err := r.refresh(ctx); err != nil {
		return err
	}
	handle := base64.URLEncoding.EncodeToString([]byte("/0/" + subjects))
	response, err := r.call(ctx, r.queues[0].address, &remoting.Command{Code: remoting.RecallMessage, Fields: remoting.Fields{"recallHandle": handle}})
	if response != nil && response.Code == remoting.SystemError {
		return nil
	}
	return err
}

// send sends a message to the next queue, and after a failure to a queue of another broker.
func (r *rocketMQProducer) send(ctx context.Context, id string) error {
	if err := r.refresh(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout) // for all attempts together
	defer cancel()
	var err error
	failedBroker := ""
	for range sendAttempts {
		q := r.nextQueue(failedBroker)
		err = r.sendTo(ctx, q, id)
		if err == nil || ctx.Err() != nil {
			break
		}
		failedBroker = q.broker
	}
	return err
}

// nextQueue returns the next queue in turn that is not on the broker avoid, or any queue if all are.
func (r *rocketMQProducer) nextQueue(avoid string) queue {
	var q queue
	for range r.queues {
		r.next++
		q = r.queues[r.next%len(r.queues)]
		if q.broker != avoid {
			break
		}
	}
	return q
}

func (r *rocketMQProducer) sendTo(ctx context.Context, q queue, id string) error {
	_, err := r.call(ctx, q.address, &remoting.Command{Code: remoting.SendMessage, Body: []byte(probeBody), Fields: remoting.Fields{
		"producerGroup": "geomq-drill",
		"topic":         r.access.Topic,
		"queueId":       strconv.Itoa(q.id),
		"bornTimestamp": strconv.FormatInt(time.Now().UnixMilli(), 10),
		"properties":    "UNIQ_KEY\x01" + id + "\x02",
	}})
	return err
}

// refresh fetches the route if it is older than routeInterval. After a failure, an earlier route stays in use.
func (r *rocketMQProducer) refresh(ctx context.Context) error {
	if len(r.queues) > 0 && time.Since(r.fetched) < routeInterval {
		return nil
	}
	r.fetched = time.Now()
	var err error
	for _, address := range r.nameServers {
		var queues []queue
		queues, err = r.fetchRoute(ctx, address)
		if err == nil {
			r.queues = queues
			break
		}
	}
	if len(r.queues) == 0 {
		return fmt.Errorf("%w (--rocketmq-topic selects another topic)", err)
	}
	return nil
}

func (r *rocketMQProducer) fetchRoute(ctx context.Context, nameServer string) ([]queue, error) {
	response, err := r.call(ctx, nameServer, &remoting.Command{Code: remoting.Route, Fields: remoting.Fields{"topic": r.access.Topic}})
	if err != nil {
		return nil, err
	}
	var route struct {
		BrokerDatas []struct {
			BrokerName  string
			BrokerAddrs map[string]string
		}
		QueueDatas []struct {
			BrokerName     string
			WriteQueueNums int
		}
	}
	if err := json.Unmarshal(response.Body, &route); err != nil {
		return nil, fmt.Errorf("the route from %s: %w", nameServer, err)
	}
	masters := map[string]string{}
	for _, b := range route.BrokerDatas {
		masters[b.BrokerName] = b.BrokerAddrs["0"]
	}
	var queues []queue
	for _, q := range route.QueueDatas {
		for id := range q.WriteQueueNums {
			queues = append(queues, queue{broker: q.BrokerName, address: masters[q.BrokerName], id: id})
		}
	}
	if len(queues) == 0 {
		return nil, fmt.Errorf("the route from %s has no writable queue", nameServer)
	}
	slices.SortStableFunc(queues, func(a, b queue) int { return cmp.Compare(a.broker, b.broker) })
	return queues, nil
}

// call sends a request and returns its response, if there is one. It returns an error unless the response reports success.
func (r *rocketMQProducer) call(ctx context.Context, address string, request *remoting.Command) (*remoting.Command, error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	conn, err := r.connect(ctx, address)
	if err != nil {
		return nil, err
	}
	r.opaque++
	request.Opaque = r.opaque
	if r.access.AccessKey != "" {
		request.Fields["AccessKey"] = r.access.AccessKey
		request.Fields["Signature"] = request.Signature(r.access.Secret)
	}
	deadline, _ := ctx.Deadline()
	response, err := exchange(conn, request, deadline)
	if err != nil {
		conn.Close()
		delete(r.conns, address)
		return nil, fmt.Errorf("the listener at %s: %w", address, err)
	}
	if response.Code == remoting.NoPermission && r.access.AccessKey == "" {
		return response, errors.New("the listeners require an access key: set GEOMQ_ROCKETMQ_KEY and GEOMQ_ROCKETMQ_SECRET_FILE")
	}
	if response.Code != remoting.Success {
		return response, fmt.Errorf("the listener at %s: %s", address, response.Remark)
	}
	return response, nil
}

func (r *rocketMQProducer) connect(ctx context.Context, address string) (net.Conn, error) {
	if conn := r.conns[address]; conn != nil {
		return conn, nil
	}
	dial := new(net.Dialer).DialContext
	if r.access.TLS != nil {
		dial = (&tls.Dialer{Config: r.access.TLS}).DialContext
	}
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	r.conns[address] = conn
	return conn, nil
}

// exchange writes a request and reads frames up to its response.
func exchange(conn net.Conn, request *remoting.Command, deadline time.Time) (*remoting.Command, error) {
	if err := conn.SetDeadline(deadline); err != nil {
		return nil, err
	}
	if _, err := conn.Write(request.Append(nil)); err != nil {
		return nil, err
	}
	for {
		frame, length, err := remoting.ReadHeader(conn)
		if err != nil {
			return nil, err
		}
		frame.Body = make([]byte, length)
		if _, err := io.ReadFull(conn, frame.Body); err != nil {
			return nil, err
		}
		if frame.Flag&remoting.FlagResponse != 0 && frame.Opaque == request.Opaque {
			return frame, nil
		}
	}
}

func (r *rocketMQProducer) close() {
	for _, conn := range r.conns {
		conn.Close()
	}
}
