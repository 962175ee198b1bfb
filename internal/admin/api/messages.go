package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	"geomq/geo"
)

// MaxPreview is how much of a message's body a MessagePage holds.
const MaxPreview = 16 << 10

// MessageQuery selects a page of a region's copy of a CommitLog. From or Since reads forwards. Otherwise the page ends
// before the offset Before, or at the end of the log if that is 0.
type MessageQuery struct {
	Stream       string
	From, Before geo.Offset
	Since        time.Time
	// Subject is a filter, or empty.
	Subject geo.Topic
	Limit   int
	// Wait is how long to wait for a message at From.
	Wait time.Duration
}

// MessagePage is a page of messages in ascending order. A search is limited to about a second, so a page can be short or
// empty although more messages follow.
type MessagePage struct {
	Messages []Message `json:"messages"`
	// First and Last are the log's extent.
	First geo.Offset `json:"first"`
	Last  geo.Offset `json:"last"`
	// Next is the From of the following page. Previous is the Before of the preceding one, or 0 if there is none.
	Next     geo.Offset `json:"next"`
	Previous geo.Offset `json:"previous,omitempty"`
}

// Message is a message as its producer published it.
type Message struct {
	Offset  geo.Offset  `json:"offset"`
	Time    time.Time   `json:"time"`
	Subject string      `json:"subject"`
	Headers [][2]string `json:"headers"`
	// Body has up to MaxPreview of the body's Size bytes.
	Body []byte `json:"body"`
	Size int    `json:"size"`
}

// PublishRequest publishes one message in a region.
type PublishRequest struct {
	Region  geo.Region        `json:"region"`
	Subject string            `json:"subject"`
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body"`
	DryRun  bool              `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (PublishRequest) Verb() string { return "message publish" }

// Dry implements Operation.
func (p PublishRequest) Dry() bool { return p.DryRun }

// In implements Operation: the named region.
func (p PublishRequest) In() (geo.Region, error) {
	if _, err := geo.ParseTopic(p.Subject); err != nil || strings.ContainsAny(p.Subject, "*>") {
		return "", fmt.Errorf("%w: %q is not a subject without wildcards, such as orders.created", ErrBadRequest, p.Subject)
	}
	for name, value := range p.Headers {
		if name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == ':' }) || strings.ContainsAny(value, "\r\n") {
			return "", fmt.Errorf("%w: header %q must have a name of printable ASCII without a colon, and a value of one line", ErrBadRequest, name)
		}
	}
	return p.Region, checkRegion(p.Region)
}

// ListMessages returns a page of a log. It wraps ErrNotFound if the region has no such log.
type ListMessages func(context.Context, MessageQuery) (MessagePage, error)
