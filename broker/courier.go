package broker

import (
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/private"
	"geomq/geo/entry"
)

// FetchSubject is where members of groups ask for entries with a condition, followed by the group's name.
// Whoever answers them does so by a Courier.
const FetchSubject = access.FetchSubject

// Courier brings entries to clients as JetStream does: at the subject that they have, to be acknowledged where
// their consumer wants it. They arrive in the order in which they are brought.
type Courier struct {
	app  *server.Account
	post private.Courier
}

// Hears tells whether anybody listens at inbox.
func (c *Courier) Hears(inbox string) bool { return c.app.SubscriptionInterest(inbox) }

// Bring sends a message to inbox.
func (c *Courier) Bring(inbox string, m *nats.Msg) {
	var header []byte
	if len(m.Header) > 0 {
		header = entry.Block(m.Header)
	}
	c.post.Send(inbox, m.Subject, m.Reply, header, m.Data)
}
