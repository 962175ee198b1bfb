package api

import (
	"geomq/geo"
)

// ClientStreams lists the streams, buckets and object stores that clients created in a region. They are not replicated.
type ClientStreams struct {
	Region geo.Region `json:"region"`
	// Streams are JetStream stream names: KV_conf is the bucket conf.
	Streams []string `json:"streams"`
	// More is the number of streams omitted from the list.
	More  int    `json:"more,omitempty"`
	Bytes uint64 `json:"bytes"`
}
