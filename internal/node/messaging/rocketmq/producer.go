package rocketmq

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// producer handles the requests of a connection's producers.
type producer struct {
	*conn

	mu     sync.Mutex
	checks map[string]*nats.Subscription // transaction checks, by producer group

	// Only the goroutine that reads requests uses these fields.
	outboxes  map[queueOfBroker]*outbox
	collected []*outbox // those that have messages for submitCollected
}

// abbreviations has the names that the newer send requests use for their fields.
var abbreviations = map[string]string{
	"producerGroup": "a", "topic": "b", "defaultTopic": "c", "defaultTopicQueueNums": "d", "queueId": "e", "sysFlag": "f", "bornTimestamp": "g",
	"flag": "h", "properties": "i", "reconsumeTimes": "j", "maxReconsumeTimes": "l", "batch": "m", "bname": "n",
}

// sendFields are the fields of a send request, with abbreviated or full names.
type sendFields remoting.Fields

// get returns the value of a field, which is given by its full name.
func (f sendFields) get(name string) string {
	if value, ok := f[abbreviations[name]]; ok {
		return value
	}
	return f[name]
}

func (f sendFields) int(name string) int64 { return remoting.ParseInt(f.get(name)) }

// expand returns a copy of the fields with their full names.
func (f sendFields) expand() remoting.Fields {
	full := remoting.Fields{}
	for name := range abbreviations {
		if value := f.get(name); value != "" {
			full[name] = value
		}
	}
	return full
}

// parseSend returns the message in a send request.
func (p *producer) parseSend(req *request) (remoting.Message, error) {
	f := sendFields(req.Fields)
	properties := f.get("properties")
	if len(properties) > remoting.MaxProperties {
		return remoting.Message{}, fmt.Errorf("the properties have %d bytes; the limit is %d", len(properties), remoting.MaxProperties)
	}
	return remoting.Message{
		Topic: f.get("topic"), Properties: remoting.ParseProperties(properties), Body: req.Body, Flag: int32(f.int("flag")), SysFlag: int32(f.int("sysFlag")),
		Queue: queueNumber(f.int("queueId")), Born: time.UnixMilli(f.int("bornTimestamp")), BornHost: p.remote,
	}, nil
}

func queueOf(f remoting.Fields) int { return queueNumber(f.Int("queueId")) }

// queueNumber returns the queue for a request's queue ID, which may be any number.
func queueNumber(id int64) int { return int(max(int32(id), 0)) }

// pendingSend is a send request whose messages are being stored.
type pendingSend struct {
	*request
	topic   topic
	queue   int
	results []sendResult
	pending atomic.Int64 // messages without a result
}

// complete records the result of a message, and responds after the last one.
func (s *pendingSend) complete(index int, result sendResult) {
	s.results[index] = result
	if s.pending.Add(-1) == 0 {
		s.finish(s.conn.producer.sendResponse(s.request, &s.topic, s.queue, s.results))
		s.conn.tasks.Done()
	}
}

// send collects the messages of a request for submitCollected, and responds once they are stored.
func (p *producer) send(req *request) {
	fields := sendFields(req.Fields)
	first, err := p.parseSend(req)
	if err != nil {
		req.finish(failure(remoting.IllegalMessage, "%v", err))
		return
	}
	isBatch := req.Code == remoting.SendBatch || fields.get("batch") == "true"
	if isBatch {
		first.SysFlag = 0 // clients do not compress batches
	}
	if consumers, ok := strings.CutPrefix(first.Topic, retryPrefix); ok {
		req.async(func() *remoting.Command { return p.consumer.sendToRetryTopic(consumers, &first, fields.expand()) })
		return
	}
	t, transactions, refusal := p.checkSend(req, &first)
	if refusal != nil {
		req.finish(refusal)
		return
	}
	if id := first.Properties[propertyRequester]; id != "" { // its first heartbeat may come after the reply
		p.server.register(p.conn, id)
		first.Properties[propertyRequester] = p.session.replyAddress(id) // the consumer copies it into its reply
	}
	send := &pendingSend{request: req, topic: t, queue: first.Queue}
	messages, err := send.convert(&first, isBatch, transactions)
	if err != nil {
		req.finish(failure(remoting.IllegalMessage, "%v", err))
		return
	}
	if inflated := int64(len(messages[0].body) - len(req.Body)); inflated > 0 {
		req.size += inflated
		p.server.received.Add(inflated)
	}
	send.results = make([]sendResult, len(messages))
	send.pending.Store(int64(len(messages)))
	p.tasks.Add(1)
	p.collect(messages, fields.get("bname"))
}

// convert returns the messages of the request, which is either a message or a batch.
func (s *pendingSend) convert(sent *remoting.Message, isBatch bool, transactions string) (messages []*outgoing, err error) {
	t := &s.topic
	deadline := time.Now().Add(forwardDeadline)
	var at address
	deferred := false
	add := func(m *remoting.Message) {
		if tag := m.Properties[propertyTag]; at.subject == "" || tag != at.tag {
			at = t.address(tag, s.queue)
		}
		out := &outgoing{
			logMessage: toLog(t, at, m, transactions), send: s, index: len(messages), tag: at.tag,
			ownKey: t.spread.Header != "" && m.Properties[t.spread.Header] != "", deadline: deadline,
		}
		deferred = deferred || out.isDeferred()
		messages = append(messages, out)
	}
	if isBatch {
		err = remoting.SplitBatch(*sent, add)
	} else {
		add(sent)
	}
	if err == nil && deferred && t.log.Later == 0 {
		err = fmt.Errorf("log %s accepts no delayed or transactional messages; set its option later", t.log.Name)
	}
	return messages, err
}

// queueOfBroker identifies an outbox. Each queue has its own, so that one without a leader does not delay the others.
type queueOfBroker struct {
	outboxKey
	queue    geo.Queue
	deferred bool // such messages take another path
}

// collect adds the messages of a request to their outboxes. Older clients do not name the broker.
func (p *producer) collect(messages []*outgoing, broker string) {
	send := messages[0].send
	t := &send.topic
	key := queueOfBroker{outboxKey: outboxKey{log: t.log.Name, origin: p.server.region}}
	if origin, ok := strings.CutSuffix(broker, failoverSuffix); ok && slices.Contains(t.log.Regions, geo.Region(origin)) {
		key.origin = geo.Region(origin)
	}
	var o *outbox
	for i, m := range messages {
		if i == 0 || m.subject != messages[i-1].subject || t.spread.Header != "" || m.isDeferred() != key.deferred {
			key.deferred = m.isDeferred()
			key.queue = t.logQueue(&m.logMessage, send.queue)
			o = p.outbox(key)
		}
		if len(o.collected) == 0 {
			p.collected = append(p.collected, o)
		}
		o.collected = append(o.collected, m)
	}
}

func (p *producer) outbox(key queueOfBroker) *outbox {
	o := p.outboxes[key]
	if o == nil {
		if p.outboxes == nil {
			p.outboxes = map[queueOfBroker]*outbox{}
		}
		o = &outbox{session: p.session, outboxKey: key.outboxKey}
		p.outboxes[key] = o
	}
	return o
}

// submitCollected stores the collected messages of each queue as one batch. It is called before each read from the socket, so the
// sends that have arrived together share a batch, and none waits for a later one.
func (p *producer) submitCollected() {
	for _, o := range p.collected {
		messages := o.collected
		o.collected = nil
		o.submit(messages)
	}
	p.collected = p.collected[:0]
}

// checkSend returns the topic of a message, and its producer group if it begins a transaction.
func (p *producer) checkSend(req *request, m *remoting.Message) (t topic, transactions string, refusal *remoting.Command) {
	t, err := lookupTopic(p.node, m.Topic)
	if err != nil {
		return t, "", failure(remoting.NoTopic, "%v", err)
	}
	if t.isDeadLetters() {
		return t, "", failure(remoting.NoPermission, "topic %s is read-only", t.name)
	}
	if m.SysFlag&remoting.TransactionMask == remoting.TransactionBegun {
		transactions = sendFields(req.Fields).get("producerGroup")
		if err := p.register(transactions); err != nil {
			return t, "", failure(remoting.IllegalMessage, "%v", err)
		}
	}
	return t, transactions, nil
}

func (p *producer) sendResponse(req *request, t *topic, queue int, results []sendResult) *remoting.Command {
	ids := make([]string, len(results))
	for i, result := range results {
		if result.Code != remoting.Success {
			if req.Flag&remoting.FlagOneway != 0 {
				p.server.logRefusal(p.remote.String(), fmt.Errorf("a one-way send to %s failed: %s", t.name, result.Reason))
			}
			return failure(result.Code, "topic %s: %s", t.name, result.Reason)
		}
		ids[i] = remoting.OffsetID(p.local, location(result.Stream, uint64(result.Offset)))
	}
	first := results[0].ack()
	fields := remoting.Fields{
		"msgId": strings.Join(ids, ","), "queueId": itoa(queue), "queueOffset": itoa(first.Offset), "MSG_REGION": string(p.server.region), "TRACE_ON": "true",
	}
	if sendFields(req.Fields).int("sysFlag")&remoting.TransactionMask == remoting.TransactionBegun {
		fields["transactionId"] = handleOf(first)
	} else if strings.HasPrefix(first.Subject, schedule.Before) {
		// The Java client parses the version, the topic and the broker.
		fields["recallHandle"] = base64.URLEncoding.EncodeToString(fmt.Appendf(nil, "v1 %s %s 0 %s", t.name, p.server.region, handleOf(first)))
	}
	return success(fields)
}

// handleOf identifies a delayed or transactional message, so that any listener can commit or drop it.
func handleOf(ack client.Ack) string {
	return fmt.Sprintf("%s/%d/%s", ack.Stream, ack.Offset, ack.Subject)
}

func parseHandle(handle string) (ack client.Ack) {
	var offset string
	ack.Stream, offset, _ = strings.Cut(handle, "/")
	offset, ack.Subject, _ = strings.Cut(offset, "/")
	n, _ := strconv.ParseUint(offset, 10, 64) // no message has offset 0
	ack.Offset = geo.Offset(n)
	return ack
}

// reply forwards the reply to a request.
func (p *producer) reply(req *request) *remoting.Command {
	m, err := p.parseSend(req)
	if err != nil {
		return failure(remoting.IllegalMessage, "%v", err)
	}
	requester := p.server.client(m.Properties[propertyRequester])
	if requester == nil || !p.mayReplyTo(requester) || requester.congested() {
		return failure(remoting.SystemError, "the requester is not connected to the listener in %s, does not read, or publishes to no log that you may read", p.server.region)
	}
	fields := sendFields(req.Fields).expand()
	fields["bornHost"] = p.remote.String()
	fields["storeHost"] = p.local.String()
	fields["storeTimestamp"] = itoa(time.Now().UnixMilli())
	requester.write(&remoting.Command{Code: remoting.PushReply, Flag: remoting.FlagOneway, Fields: fields, Body: req.Body})
	return p.unstoredResponse(m.Queue)
}

// mayReplyTo reports whether the user can have received a request from the requester's user. A reply does not name the
// topic of its request, so any log to which one publishes and from which the other reads will do.
func (p *producer) mayReplyTo(requester *conn) bool {
	from, to := p.session.team(), requester.session.team()
	return slices.ContainsFunc(p.node.Config().Logs, func(log configs.Log) bool {
		return from.Reads(log.Name) && to.PublishesTo(log.Topics)
	})
}

// unstoredResponse acknowledges a send whose message has no place in a log.
func (p *producer) unstoredResponse(queue int) *remoting.Command {
	return success(remoting.Fields{"msgId": remoting.OffsetID(p.local, 0), "queueId": itoa(queue), "queueOffset": "0"})
}
