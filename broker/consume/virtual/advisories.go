package virtual

import (
	"bytes"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/wire"
	"geomq/geo"
)

// A cursor publishes its advisories under its own name and that of its part. They are
// repeated under the names that applications use. The payload is unchanged, so it identifies the message in its part.

// advisoryPrefixes are the subjects of those advisories, without the names of the stream and the consumer.
var advisoryPrefixes = []string{
	server.JSAdvisoryConsumerMaxDeliveryExceedPre,
	server.JSAdvisoryConsumerMsgNakPre,
	server.JSAdvisoryConsumerMsgTerminatedPre,
	server.JSAdvisoryConsumerPinnedPre,
	server.JSAdvisoryConsumerUnpinnedPre,
	server.JSMetricConsumerAckPre,
}

// maxQueuedAdvisories bounds the advisories that wait to be repeated. As in core NATS, further ones are dropped.
const maxQueuedAdvisories = 4096

// advisoryRelay repeats advisories. Every broker of a cluster receives each of them, and one repeats it.
type advisoryRelay struct {
	broker   Broker
	catalog  Catalog
	peers    *peers
	sessions *sessionTable
}

type advisory struct {
	prefix, part, consumer string
	body                   []byte
}

// start repeats advisories until the connection is closed.
func (s *advisoryRelay) start(conn *wire.Conn) error {
	queue := make(chan advisory, maxQueuedAdvisories)
	for _, prefix := range advisoryPrefixes {
		_, err := conn.Subscribe(prefix+".*.*", func(m *wire.Msg) {
			part, consumer, _ := strings.Cut(string(m.Subject[len(prefix)+1:]), ".")
			select {
			case queue <- advisory{prefix, part, consumer, bytes.Clone(m.Body)}:
			default:
			}
		})
		if err != nil {
			return err
		}
	}
	go func() {
		for {
			select {
			case a := <-queue:
				s.repeat(a)
			case <-conn.Done():
				return
			}
		}
	}()
	return nil
}

// repeat publishes an advisory for each stream that has its consumer, in the logs' account and in that of each team
// that uses the consumer.
func (s *advisoryRelay) repeat(a advisory) {
	part, err := geo.ParseCommitLog(a.part)
	if err != nil {
		return // it is about a client's stream, or already repeated
	}
	sender, err := s.broker.Sender()
	if err != nil {
		return
	}
	for _, stream := range s.catalog.Streams() {
		stored := s.consumerOf(&stream, part, a.consumer)
		if stored == "" {
			continue
		}
		for _, c := range append(s.broker.Teams(), Caller{}) {
			name, visible := c.visible(stored)
			if visible && c.reads(stream.Log) {
				sender.Send(c.Inbox+a.prefix+"."+stream.Name+"."+name, "", "", nil, a.body)
			}
		}
	}
}

// consumerOf returns the stored name under which a stream shows a cursor on a part. It returns "" if the
// stream does not, or if another broker repeats that consumer's advisories.
func (s *advisoryRelay) consumerOf(stream *Stream, part geo.CommitLog, backing string) string {
	source, _ := part.Log.CutDeadLetter() // a group consumes its retries from the dead-letter log
	if part.Log != stream.Log && source != stream.Log {
		return ""
	}
	if one := s.sessions.get(stream, backing); one != nil && one.ephemeral != nil && part.Log == stream.Log {
		return backing
	}
	if !s.peers.isLeader() {
		return ""
	}
	return consumerName(stream, s.catalog.Group(backing))
}
