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

// receive handles a pull request or an acknowledgement.
func (c *consumer) receive(in *input, now time.Time) {
	if c.suspended {
		if len(c.deferred) < maxQueued {
			c.deferred = append(c.deferred, *in)
		}
		c.completeWhileSuspended(in)
		return
	}
	c.schedule()
	if in.isPull() {
		c.addPull(in.reply, in.body, now)
		return
	}
	c.part.out.noteAck(in)
	c.apply(in.delivery, in.body, now)
	c.record()
	if request, pulls := strings.CutPrefix(in.body, replyNext); pulls {
		c.addPull(in.reply, request, now)
		return
	}
	// If another region has delivered the message, the acknowledgement is confirmed once it has been forwarded there.
	passed := geo.Offset(in.delivery.Stream) <= c.cursor.Last()
	if in.reply != "" && (passed || !isFinal(in.body)) {
		c.part.out.send(output{inbox: in.reply})
	}
}

// completeWhileSuspended stores the effect of an input that completes a message. The JetStream consumer confirms that input, and may
// then be deleted, so the effect must not depend on Activate. The input is repeated there, which sends its advisory.
func (c *consumer) completeWhileSuspended(in *input) {
	if c.cursor == nil || !in.completes() {
		return
	}
	offset := geo.Offset(in.delivery.Stream)
	if strings.HasPrefix(in.body, replyTerm) {
		c.cursor.Drop(offset)
	} else {
		c.apply(in.delivery, in.body, time.Now())
	}
	c.record()
}

func (c *consumer) addPull(inbox, body string, now time.Time) {
	if inbox == "" {
		return
	}
	r, err := parsePull(inbox, body, now)
	if err != nil {
		c.part.out.sendStatus(inbox, "400 Bad Request - "+err.Error(), false)
		return
	}
	c.pulls.add(r, c.cursor.Settings().MaxWaiting, now)
}

func isFinal(body string) bool { return body != replyProgress && !strings.HasPrefix(body, replyNak) }

// apply applies a member's reply to a delivery.
func (c *consumer) apply(d jsapi.Delivery, body string, now time.Time) {
	offset := geo.Offset(d.Stream)
	switch {
	case offset > c.cursor.Last():
	case body == "" || body == replyAck || body == replyOK || strings.HasPrefix(body, replyNext):
		if d.Count > 0 {
			c.cursor.Ack(offset)
		} else { // see dedupe.UnprocessedAck
			c.cursor.Drop(offset)
		}
		c.ackedAt = now
	case !isFinal(body) && d.Count < c.cursor.Leases()[offset].Deliveries: // it has been redelivered since
	case body == replyProgress:
		c.cursor.Extend(offset, now.UnixNano())
	case strings.HasPrefix(body, replyNak):
		if c.cursor.Nak(offset, nakDelay(body[len(replyNak):]), now.UnixNano()) {
			c.adviseNak(d)
		}
	case strings.HasPrefix(body, replyTerm):
		c.cursor.Drop(offset)
		c.ackedAt = now
		c.adviseTerminated(d, strings.TrimSpace(body[len(replyTerm):]))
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

// applyForwarded applies a reply that another consumer of the group has received.
func (c *consumer) applyForwarded(ack group.Ack, now time.Time) {
	lease, leased := c.cursor.Leases()[ack.Offset]
	switch {
	case ack.Kind == group.AckReturn:
		c.cursor.Return(ack.Offset, ack.Deliveries)
	case ack.Kind == group.AckReply && leased:
		c.apply(jsapi.Delivery{Stream: uint64(ack.Offset), Consumer: lease.Sequence, Count: ack.Deliveries}, ack.Body, now)
	}
}
