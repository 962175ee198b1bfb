package broker

import "geomq/broker/consumers"

type (
	// Durable is a durable consumer that a client has created on a log.
	Durable = consumers.Durable
	// DurableName identifies a Durable.
	DurableName = consumers.DurableName
)

// LocalDurables lists the clients' durable consumers that this broker hosts on logs. It asks no other broker.
func (b *Broker) LocalDurables() ([]DurableName, error) { return consumers.LocalDurables(b.server()) }
