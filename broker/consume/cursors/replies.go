package cursors

import (
	"encoding/json"
	"strings"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"

	"github.com/nats-io/nats-server/v2/server"
)

// The bodies of members' replies.
const (
	replyAck      = "+ACK"
	replyOK       = "+OK"
	replyNext     = "+NXT"
	replyProgress = "+WPI"
	replyTerm     = "+TERM"
	replyNak      = "-NAK"
)

// receive handles a client's message.
func (c *consumer) receive(in *input, now time.Time) {
	c.schedule()
	c.activeAt = now
	switch {
	case in.kind == ackInput:
		c.receiveAck(in, now)
	case in.kind == flowInput:
		c.pulls.confirm(in.subject)
	case in.reply != "":
		c.relayed = false
		c.pulls.addPull(in.reply, in.body, now)
	}
}

func (c *consumer) receiveAck(in *input, now time.Time) {
	if c.stored {
		c.part.out.noteAck(in)
	}
	c.apply(in.delivery, in.body, now)
	c.record()
	request, pulls := strings.CutPrefix(in.body, replyNext)
	// If another region has delivered the message, the acknowledgement is confirmed once it has been forwarded there.
	passed := geo.Offset(in.delivery.Stream) <= c.cursor.Last()
	switch {
	case in.reply == "":
	case pulls:
		c.pullNext(in.reply, request)
	case passed || !isFinal(in.body):
		c.send(output{inbox: in.reply})
	}
}

// pullNext serves the pull request in an acknowledgement. The consumer of a whole log may have its next message in any part.
func (c *consumer) pullNext(inbox, request string) {
	p := c.part
	namespace := c.config().Metadata[MetaStream]
	belongsToLog := c.relayed && (c.ofGroup() || namespace != "")
	p.callbacks = append(p.callbacks, func() {
		if !belongsToLog || !p.cfg.Clients.PullLog(p.id, c.name, namespace, inbox, []byte(request)) {
			p.intake.add(input{kind: pullInput, consumer: c.name, subject: p.intake.pullPrefix + c.name, reply: inbox, body: request})
		}
	})
}

func isFinal(body string) bool { return body != replyProgress && !strings.HasPrefix(body, replyNak) }

// apply applies a member's reply to a delivery.
func (c *consumer) apply(d jsapi.Delivery, body string, now time.Time) {
	offset := geo.Offset(d.Stream)
	switch {
	case offset > c.cursor.Last():
	case body == "" || body == replyAck || body == replyOK || strings.HasPrefix(body, replyNext):
		c.acknowledge(d, now)
	case body == replyProgress: // the member may still be working on an earlier delivery
		c.cursor.Extend(offset, now.UnixNano())
	case strings.HasPrefix(body, replyNak):
		redelivered := d.Count < c.cursor.Leases()[offset].Deliveries
		if !redelivered && c.cursor.Nak(offset, nakDelay(body[len(replyNak):]), now.UnixNano()) {
			c.adviseNak(d)
		}
	case strings.HasPrefix(body, replyTerm):
		c.cursor.Drop(offset)
		c.acknowledgeEarlier(offset, now)
		c.adviseTerminated(d, strings.TrimSpace(body[len(replyTerm):]))
	}
}

func (c *consumer) acknowledge(d jsapi.Delivery, now time.Time) {
	offset := geo.Offset(d.Stream)
	if c.config().AckPolicy == server.AckExplicit {
		c.sampleAck(d, now)
	}
	if d.Count > 0 {
		c.cursor.Ack(offset)
	} else { // see dedupe.UnprocessedAck
		c.cursor.Drop(offset)
	}
	c.acknowledgeEarlier(offset, now)
}

// acknowledgeEarlier notes that a message is complete. With the ack policy all, so are those before it.
func (c *consumer) acknowledgeEarlier(offset geo.Offset, now time.Time) {
	c.ackedAt = now
	if c.config().AckPolicy == server.AckAll {
		c.cursor.AckThrough(offset)
	}
}

// nakDelay parses the argument of a NAK: a duration, or JSON. As in JetStream, anything else means no delay.
func nakDelay(argument string) time.Duration {
	argument = strings.TrimSpace(argument)
	var options server.ConsumerNakOptions
	if json.Unmarshal([]byte(argument), &options) == nil {
		return options.Delay
	}
	delay, _ := time.ParseDuration(argument)
	return delay
}

// applyForwarded applies a reply that another consumer of the group has received, or a delivery that was returned.
func (c *consumer) applyForwarded(ack group.Ack, now time.Time) {
	lease, leased := c.cursor.Leases()[ack.Offset]
	switch {
	case ack.Kind == group.AckReturn:
		c.cursor.Return(ack.Offset, ack.Deliveries)
	case ack.Kind == group.AckReply && leased:
		c.apply(jsapi.Delivery{Stream: uint64(ack.Offset), Consumer: lease.Sequence, Count: ack.Deliveries}, ack.Body, now)
	}
}
