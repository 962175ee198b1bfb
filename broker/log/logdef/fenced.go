package logdef

import (
	"fmt"
	"maps"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
)

// IsFenced reports whether an origin is fenced. It then captures no subjects, like a replica. Its
// limits, which could discard entries while holes are made, are suspended and saved in its metadata.
func IsFenced(c *server.StreamConfig) bool { return c.Metadata[FencedKey] != "" }

// Fence returns the fenced form of c.
func Fence(c server.StreamConfig) server.StreamConfig {
	if !IsFenced(&c) {
		limits := fmt.Sprintf("%d,%d,%d", c.MaxMsgs, c.MaxBytes, c.MaxMsgSize)
		if c.MaxMsgsPer > 0 { // a bucket's log
			limits += fmt.Sprintf(",%d", c.MaxMsgsPer)
		}
		c = WithMetadata(c, FencedKey, limits)
	}
	c.Subjects = nil
	c.MaxMsgs = jsapi.Unlimited
	c.MaxBytes = jsapi.Unlimited
	c.MaxMsgSize = jsapi.Unlimited
	c.MaxMsgsPer = jsapi.Unlimited
	return c
}

// Unfence returns c with its saved limits. It does not restore the topics.
func Unfence(c server.StreamConfig) server.StreamConfig {
	if !IsFenced(&c) {
		return c
	}
	// OpenOrigin resets any limits that cannot be parsed.
	_, _ = fmt.Sscanf(c.Metadata[FencedKey], "%d,%d,%d,%d", &c.MaxMsgs, &c.MaxBytes, &c.MaxMsgSize, &c.MaxMsgsPer)
	c.Metadata = maps.Clone(c.Metadata)
	delete(c.Metadata, FencedKey)
	return c
}
