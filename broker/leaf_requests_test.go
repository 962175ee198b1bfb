package broker

import (
	"bufio"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/geo/confirm"
	"geomq/geo/group"
)

func TestLeafNodesReachConfirmAndFetch(t *testing.T) {
	t.Parallel()
	b := openBroker(t, leafConfig(t, "us-east"))
	nc, _, _ := clientOf(t, attached(t, "old", nil, b))
	for public, internal := range map[string]string{confirm.Subject(orders.Stream()): access.ConfirmSubject, group.FetchSubject("BILLING"): access.FetchSubject} {
		if _, err := b.Conn().QueueSubscribe(internal+"*", "geomq", func(m *nats.Msg) { _ = m.Respond(nil) }); err != nil {
			t.Fatal(err)
		}
		if err := b.Conn().Flush(); err != nil {
			t.Fatal(err)
		}
		if _, err := nc.RequestWithContext(deadline(t), public, nil); err != nil {
			t.Errorf("%s: %v", public, err)
		}
	}
}

func TestLeafNodesCannotPublishToInternalSubjects(t *testing.T) {
	t.Parallel()
	b := openBroker(t, leafConfig(t, "us-east"))
	for _, subject := range []string{"geomq.x", "geomq.raw.INFO", "geomq.inbox.x", "geomq.fetch.a.b", "geomq.unknown.a.b"} {
		conn, send, from := rawLeaf(t, b, nil, "")
		send(subject, "_INBOX.raw", "")
		fmt.Fprint(conn, "PING\r\n")
		for lines := bufio.NewScanner(from); lines.Scan(); { // the broker closes the connection
			if strings.HasPrefix(lines.Text(), "PONG") {
				t.Fatalf("%s is accepted", subject)
			}
		}
	}
}
