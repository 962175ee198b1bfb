package api

import (
	"time"

	"geomq/geo"
)

// Connection is an application's connection to a broker.
type Connection struct {
	// Name is the name that the client gave it. User and Team are empty unless the users file lists the client.
	Name    string    `json:"name"`
	User    string    `json:"user"`
	Team    string    `json:"team"`
	Address string    `json:"address"`
	Library string    `json:"library"`
	Since   time.Time `json:"since"`
	// Sent and Received count the client's messages, including requests and acknowledgements.
	Sent     int64 `json:"sent"`
	Received int64 `json:"received"`
}

// ListConnections lists the clients of the node's broker.
type ListConnections func() ([]Connection, error)

// ClientStreams lists the streams, buckets and object stores that clients created in a region. They are not replicated.
type ClientStreams struct {
	Region geo.Region `json:"region"`
	// Streams are JetStream stream names: KV_conf is the bucket conf.
	Streams []string `json:"streams"`
	// More is the number of streams omitted from the list.
	More  int    `json:"more,omitempty"`
	Bytes uint64 `json:"bytes"`
}

// Leaf is a NATS server that is attached to a node as a leaf node.
type Leaf struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	// Name and ID identify the server. Domain is its JetStream domain.
	Name   string `json:"name"`
	ID     string `json:"id"`
	Domain string `json:"domain,omitempty"`
	// Streams lists its streams whose subjects overlap a log's topics. Unknown means that there may be such streams.
	Streams []string `json:"streams,omitempty"`
	Unknown bool     `json:"unknown,omitempty"`
}
