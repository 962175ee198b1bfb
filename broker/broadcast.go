package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
)

// broadcastWindow is the number of bytes between two flow-control markers of a Broadcaster.
const broadcastWindow = 1 << 20

// errNotLeader means that another broker leads the log, or has led it in the meantime.
var errNotLeader = errors.New("this broker does not lead the log")

// Broadcaster publishes the entries of one CommitLog to core NATS subscribers. It is not safe for concurrent use.
//
// The local origin log captures the same subjects, and so may streams at leaf nodes. Each message therefore carries a
// Nats-Expected-Stream header, which every stream checks before it records a message ID or proposes anything. The value
// contains a dot, so that it matches no stream at all: a leaf node attached to two regions forwards the message to its
// origin, where the name of the CommitLog would match.
type Broadcaster struct {
	broker      *Broker
	id          geo.CommitLog
	stream      string
	term        uint64
	teamsOnly   bool
	sender      *embedded.Sender
	subscribers *embedded.Subscribers
	guard       []byte // the first two lines of every header block

	markers  *nats.Subscription
	unmarked int  // bytes sent since the last marker
	inFlight bool // a marker has been sent and not yet received

	header, subject []byte // reused buffers
}

// NewBroadcaster returns a Broadcaster for a CommitLog that this broker leads. With teamsOnly it leaves out the
// subscribers in the logs' own account. The caller must close it.
func NewBroadcaster(b *Broker, id geo.CommitLog, teamsOnly bool) (_ *Broadcaster, err error) {
	c := &Broadcaster{broker: b, id: id, stream: id.Stream(), teamsOnly: teamsOnly}
	c.guard = []byte(entry.HeaderStart + server.JSExpectedStream + ": broadcast." + c.stream + "\r\n")
	if c.term, err = c.leaderTerm(); err != nil {
		return nil, err
	}
	if c.subscribers, err = embedded.SubscribersOf(b.server()); err != nil {
		return nil, err
	}
	if c.sender, err = b.Sender(); err != nil {
		return nil, err
	}
	if c.markers, err = b.api.Conn.SubscribeSync(jsapi.NewInbox()); err != nil {
		return nil, err
	}
	if err := b.api.Conn.FlushTimeout(jsapi.Timeout); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Term is the Raft term in which this broker leads the log, or 0 for a log with one copy.
func (c *Broadcaster) Term() uint64 { return c.term }

func (c *Broadcaster) leaderTerm() (uint64, error) {
	term, leads := c.broker.store.Term(c.id)
	if !leads {
		return 0, errNotLeader
	}
	return term, nil
}

// Publish sends entries in order to the subscribers of their subjects. It blocks while the server has not yet processed
// earlier ones. After an error none of the entries has been sent, and the Broadcaster must be closed.
func (c *Broadcaster) Publish(ctx context.Context, entries []entry.Entry) error {
	if err := c.throttle(ctx); err != nil {
		return err
	}
	// A node notices a lost leadership up to a second late, when the new leader may already be publishing.
	if term, err := c.leaderTerm(); err != nil {
		return err
	} else if term != c.term {
		return errNotLeader
	}
	prefixes := c.broker.teams.ReaderPrefixes(c.stream)
	if !c.teamsOnly {
		prefixes = append(prefixes, "")
	}
	for i := range entries {
		e := &entries[i]
		c.header = c.header[:0]
		for _, prefix := range prefixes {
			c.subject = append(append(c.subject[:0], prefix...), e.Subject...)
			if !c.subscribers.Match(c.subject) {
				continue // spares the origin log a message that it would only reject
			}
			if len(c.header) == 0 {
				c.header = appendBroadcastHeader(c.header, c.guard, e.Header)
			}
			c.send(string(c.subject), c.header, e.Body)
			c.unmarked += e.Size()
		}
	}
	return nil
}

func (c *Broadcaster) send(subject string, header, body []byte) {
	c.sender.Send(subject, "", "", header, body)
}

// throttle bounds the server's send queue, which has no limit of its own and grows when fan-out is slower than reading.
// It sends a marker through the queue after each window, once the previous marker has come back.
func (c *Broadcaster) throttle(ctx context.Context) error {
	if c.unmarked < broadcastWindow {
		return nil
	}
	if c.inFlight {
		ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
		defer cancel()
		if _, err := c.markers.NextMsgWithContext(ctx); err != nil {
			return fmt.Errorf("wait for the server's send queue: %w", err)
		}
	}
	c.send(c.markers.Subject, nil, nil)
	c.unmarked, c.inFlight = 0, true
	return nil
}

// Close releases the Broadcaster.
func (c *Broadcaster) Close() {
	_ = c.markers.Unsubscribe() // fails only if the connection is closed
}

// appendBroadcastHeader appends a header block that consists of guard and the lines of the producer's block. It drops the
// producer's Nats-Expected-Stream, and batch headers, on which a stream acts before it checks the expected stream.
func appendBroadcastHeader(dst, guard, block []byte) []byte {
	const crlf = "\r\n"
	dst = append(dst, guard...)
	_, lines, _ := bytes.Cut(block, []byte(crlf))
	for line := range bytes.SplitSeq(lines, []byte(crlf)) {
		if len(line) > 0 && !bytes.HasPrefix(line, []byte(server.JSExpectedStream+":")) && !bytes.HasPrefix(line, []byte("Nats-Batch-")) {
			dst = append(append(dst, line...), crlf...)
		}
	}
	return append(dst, crlf...)
}
