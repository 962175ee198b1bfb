package consumers

import (
	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
)

// The functions in this file do with consumers what JetStream has no API for.

type (
	// Acked is a consumer's acknowledgement state.
	Acked = private.Acked
	// Delivery identifies one delivery of a message.
	Delivery = private.Delivery
)

// ErrNotLeader is returned if another broker leads a consumer, or none does.
var ErrNotLeader = private.ErrNotLeader

// Return takes back deliveries that no client has received, so that they are not counted. It fails unless the server
// leads the consumer.
func Return(s *server.Server, stream, consumer string, deliveries []Delivery) error {
	found, err := private.StreamOf(s, datadir.AppAccount, stream)
	if err != nil {
		return err
	}
	return private.GroupConsumer{Stream: found, Name: consumer}.Return(deliveries)
}

// Normalize fills in the defaults of a consumer's configuration, and checks it, as the server does.
func Normalize(cfg *server.ConsumerConfig, pedantic bool) *server.ApiError {
	return private.NormalizeConsumer(cfg, pedantic)
}

// CheckUpdate returns the server's error if a consumer cannot be changed from one normalized configuration to another.
func CheckUpdate(old, next server.ConsumerConfig) *server.ApiError {
	return private.CheckConsumerUpdate(old, next)
}
