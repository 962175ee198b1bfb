package schedule

import (
	"strconv"
	"strings"

	"geomq/geo/entry"
)

// Headers of a message from a RocketMQ client.
const (
	// RocketMQKey is the client's ID of the message, which is the same in each send.
	RocketMQKey = "UNIQ_KEY"
	// RocketMQOrigin has four fields: the message's flag, its compression, and when and where it was sent.
	RocketMQOrigin = "Rmq-Origin"
)

// RocketMQSend describes one send of a RocketMQ message.
type RocketMQSend struct {
	Key string
	// Topic is the subject without its last token, which selects the queue and can differ in a resend.
	Topic string
	// Born is the time of the send on the client's clock, in Unix milliseconds, or zero if it is unknown.
	Born int64
}

// ParseRocketMQSend reports false unless a RocketMQ client sent the message. value returns a header's value, or "".
func ParseRocketMQSend(subject string, value func(name string) string) (RocketMQSend, bool) {
	origin := strings.Fields(value(RocketMQOrigin))
	if len(origin) != 4 {
		return RocketMQSend{}, false
	}
	send := RocketMQSend{Key: value(RocketMQKey), Topic: subject[:strings.LastIndexByte(subject, '.')+1]}
	send.Born, _ = strconv.ParseInt(origin[2], 10, 64) // zero if invalid
	// A NATS consumer may forward the message with its headers, but under an ID of its own.
	return send, send.Key != "" && strings.HasPrefix(value(entry.MessageID), send.Key+"-")
}
