package cursors

import (
	"crypto/rand"
	"encoding/json"
	mathrand "math/rand/v2"
	"time"

	"geomq/broker/consume/demand"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"

	"github.com/nats-io/nats-server/v2/server"
)

// reasonRemoved is JetStream's reason for giving up on a pending message that its stream no longer has.
const reasonRemoved = "Unacknowledged message was deleted"

// advise publishes one of JetStream's advisories, if it has a subscriber.
func (c *consumer) advise(prefix, eventType string, build func(event server.TypedEvent, domain string) any) {
	subject := prefix + "." + c.part.name + "." + c.name
	if !c.part.out.sender.HasInterest(subject) {
		return
	}
	event := server.TypedEvent{Type: eventType, ID: rand.Text(), Time: time.Now().UTC()}
	body, _ := json.Marshal(build(event, c.part.cfg.Region)) // cannot fail: plain data
	c.send(output{inbox: subject, body: body})
}

func (c *consumer) adviseNak(d jsapi.Delivery) {
	c.advise(server.JSAdvisoryConsumerMsgNakPre, server.JSConsumerDeliveryNakAdvisoryType, func(event server.TypedEvent, domain string) any {
		return server.JSConsumerDeliveryNakAdvisory{
			TypedEvent: event, Domain: domain, Stream: c.part.name, Consumer: c.name, ConsumerSeq: d.Consumer, StreamSeq: d.Stream, Deliveries: d.Count,
		}
	})
}

func (c *consumer) adviseTerminated(d jsapi.Delivery, reason string) {
	c.advise(server.JSAdvisoryConsumerMsgTerminatedPre, server.JSConsumerDeliveryTerminatedAdvisoryType, func(event server.TypedEvent, domain string) any {
		return server.JSConsumerDeliveryTerminatedAdvisory{
			TypedEvent: event, Domain: domain, Stream: c.part.name, Consumer: c.name, ConsumerSeq: d.Consumer, StreamSeq: d.Stream, Deliveries: d.Count,
			Reason: reason,
		}
	})
}

func (c *consumer) adviseExhausted(offset geo.Offset) {
	c.advise(server.JSAdvisoryConsumerMaxDeliveryExceedPre, server.JSConsumerDeliveryExceededAdvisoryType, func(event server.TypedEvent, domain string) any {
		return server.JSConsumerDeliveryExceededAdvisory{
			TypedEvent: event, Domain: domain, Stream: c.part.name, Consumer: c.name, StreamSeq: uint64(offset), Deliveries: c.cursor.Leases()[offset].Deliveries,
		}
	})
}

func (c *consumer) adviseAction(prefix string, action server.ActionAdvisoryType) {
	if c.client != nil && c.client.Direct {
		return
	}
	c.advise(prefix, server.JSConsumerActionAdvisoryType, func(event server.TypedEvent, domain string) any {
		return server.JSConsumerActionAdvisory{TypedEvent: event, Domain: domain, Stream: c.part.name, Consumer: c.name, Action: action}
	})
}

func (c *consumer) advisePause() {
	c.advise(server.JSAdvisoryConsumerPausePre, server.JSConsumerPauseAdvisoryType, func(event server.TypedEvent, domain string) any {
		advisory := server.JSConsumerPauseAdvisory{TypedEvent: event, Domain: domain, Stream: c.part.name, Consumer: c.name}
		if until := c.shownConfig().PauseUntil; until != nil {
			advisory.Paused = until.After(event.Time)
			advisory.PauseUntil = *until
		}
		return advisory
	})
}

// adviseRequestedPause reports the beginning and the end of the pause in a client's configuration.
func (c *consumer) adviseRequestedPause(now time.Time) {
	if paused := c.pauseRemaining(now) > 0; paused != c.pauseAdvised {
		c.pauseAdvised = paused
		c.advisePause()
	}
}

// sampleAck reports the acknowledgement of a leased message, if it is in the consumer's sample.
func (c *consumer) sampleAck(d jsapi.Delivery, now time.Time) {
	percent := c.cursor.Settings().SamplePercent
	if percent == 0 || mathrand.N(100) >= percent {
		return
	}
	lease, leased := c.cursor.Leases()[geo.Offset(d.Stream)]
	if !leased {
		return
	}
	c.advise(server.JSMetricConsumerAckPre, server.JSConsumerAckMetricType, func(event server.TypedEvent, domain string) any {
		return server.JSConsumerAckMetric{
			TypedEvent: event, Domain: domain, Stream: c.part.name, Consumer: c.name, ConsumerSeq: d.Consumer, StreamSeq: d.Stream, Deliveries: d.Count,
			Delay: now.UnixNano() - lease.Since,
		}
	})
}

func (c *consumer) advisePriority(a demand.Advisory) {
	subject, body := a.Encode(datadir.AppAccount, c.part.cfg.Region, c.part.name, c.name)
	c.send(output{inbox: subject, body: body})
}

// unpin removes the consumer's pin, and reports that.
func (c *consumer) unpin(group, reason string) { c.advisePriority(c.priority.Unpin(group, reason)) }
