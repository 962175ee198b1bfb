package rocketmq

import (
	"encoding/base64"
	"errors"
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

	outboxes map[outboxKey]*outbox // used only by the goroutine that reads requests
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

// send publishes messages in the order of their requests, and responds once they are stored.
func (p *producer) send(req *request) {
	fields := sendFields(req.Fields)
	first, err := p.parseSend(req)
	messages := []remoting.Message{first}
	if err == nil && (req.Code == remoting.SendBatch || fields.get("batch") == "true") {
		first.SysFlag = 0 // clients do not compress batches
		messages, err = remoting.SplitBatch(first)
	}
	if err != nil {
		req.finish(failure(remoting.IllegalMessage, "%v", err))
		return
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
	out := make([]*outgoing, len(messages))
	results := make([]sendResult, len(messages))
	var pending atomic.Int64
	pending.Store(int64(len(messages)))
	deadline := time.Now().Add(forwardDeadline)
	for i := range messages {
		m := &messages[i]
		done := func(result sendResult) {
			results[i] = result
			if pending.Add(-1) == 0 {
				req.finish(p.sendResponse(req, &t, first.Queue, results))
				p.tasks.Done()
			}
		}
		out[i] = &outgoing{
			message: toLog(&t, m, transactions), topic: &t, tag: m.Properties[propertyTag], queue: m.Queue,
			ownKey: m.Properties[t.spread.Header] != "", deadline: deadline, done: done,
		}
		if out[i].message.Terms != (client.DeliveryOptions{}) && t.log.Later == 0 {
			req.finish(failure(remoting.IllegalMessage, "log %s accepts no delayed or transactional messages; set its option later", t.log.Name))
			return
		}
	}
	if inflated := int64(len(out[0].message.Body) - len(req.Body)); inflated > 0 {
		req.size += inflated
		p.server.received.Add(inflated)
	}
	p.tasks.Add(1)
	p.outbox(t.log, fields.get("bname")).submit(out)
}

// outbox returns the outbox for the sends to a broker. Older clients do not name the broker.
func (p *producer) outbox(log configs.Log, broker string) *outbox {
	key := outboxKey{log: log.Name, origin: p.server.region}
	if origin, ok := strings.CutSuffix(broker, failoverSuffix); ok && slices.Contains(log.Regions, geo.Region(origin)) {
		key.origin = geo.Region(origin)
	}
	if p.outboxes == nil {
		p.outboxes = map[outboxKey]*outbox{}
	}
	if p.outboxes[key] == nil {
		p.outboxes[key] = &outbox{session: p.session, outboxKey: key}
	}
	return p.outboxes[key]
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

func sendErrorCode(err error) int {
	switch {
	case errors.Is(err, client.ErrNoAck):
		return remoting.Unavailable
	case errors.Is(err, client.ErrDenied):
		return remoting.NoPermission
	case errors.Is(err, client.ErrSubject), errors.Is(err, client.ErrHeader), errors.Is(err, nats.ErrMaxPayload):
		return remoting.IllegalMessage
	}
	return remoting.Unavailable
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
