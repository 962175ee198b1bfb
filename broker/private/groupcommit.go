package private

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/entry"
)

// A standalone server syncs each message separately. A committer takes over a stream's inbound queue, and stores the
// messages that arrived during the previous fsync with one write and one fsync. It holds the store's lock until the
// fsync has returned, so no consumer, link or stream info can observe an unsynced message, and it sends the
// acknowledgements afterwards. Any message that needs more than a size check and deduplication, or that fails them,
// goes through the server's own code, in order. The store's sync policy is never relaxed.

const (
	// maxCommit limits the messages per fsync, and with that how long readers are blocked.
	maxCommit = 1024
	// After a commit that took slowCommit, the store stays unlocked for readTime per message. Otherwise producers that
	// saturate a slow disk would starve links and consumers.
	slowCommit = 4 * time.Millisecond
	readTime   = 10 * time.Microsecond
	// recordOverhead is the maximum size of a stored message in addition to its subject, header and body.
	recordOverhead = 34
)

// committer is the goroutine that stores a stream's published messages.
type committer struct {
	*Writer
	server          *server.Server
	account         string
	maxStore        int64
	original, queue *inboundQueue
	stopped         <-chan struct{}
	acks            Sender
	isolation       *sync.RWMutex // the stream's; excludes purges and deletions; acquired before mu
	idsMu           *sync.Mutex   // the stream's; guards its deduplication records; acquired after mu

	// These are guarded by Writer.mu.
	cfg       *server.StreamConfig
	transform reflect.Value
	ackPrefix *[]byte
	lastID    *string

	// The current batch.
	entries []entry.Entry
	ids     []string
	seen    map[string]bool
	ack     []byte
}

// EnableGroupCommit makes a stream of a standalone server share one fsync among concurrent messages, until the stream
// stops. The account must have no storage limit. It is idempotent. After an error each message is synced separately.
func EnableGroupCommit(s *server.Server, account, name string) error {
	stream, err := StreamOf(s, account, name)
	if err != nil {
		return err
	}
	original, err := inboundQueueOf(stream)
	if err != nil || strings.HasSuffix(*original.name, divertedSuffix) {
		return err
	}
	limits := s.JetStreamConfig()
	if limits == nil || s.JetStreamIsClustered() {
		return errors.New("the server is not a running standalone server")
	}
	c := &committer{server: s, account: account, maxStore: limits.MaxStore, original: original, seen: map[string]bool{}}
	if c.Writer, err = WriterOf(s, account, name); err != nil {
		return err
	}
	if err := c.bind(stream); err != nil {
		return err
	}
	if c.queue, err = original.divert(stream, c.stopped); c.queue != nil {
		go c.run()
	}
	return err
}

func (c *committer) bind(stream Stream) (err error) {
	if c.acks, err = stream.Sender(); err != nil {
		return err
	}
	if c.stopped, err = stream.stopped(); err != nil {
		return err
	}
	parts := stream.at.Elem()
	if c.transform = field(parts, "itr"); c.transform.Kind() != reflect.Pointer || !c.transform.Type().Implements(reflect.TypeFor[server.SubjectTransformer]()) {
		return fmt.Errorf("%w: field itr is not a subject transform", ErrUnsupported)
	}
	return errors.Join(c.EnableBatching(recordOverhead), fieldPtr(parts, "isolateMu", &c.isolation), fieldPtr(parts, "ddMu", &c.idsMu),
		fieldPtr(parts, "cfg", &c.cfg), fieldPtr(parts, "pubAck", &c.ackPrefix), fieldPtr(parts, "lmsgId", &c.lastID))
}

func (c *committer) run() {
	var messages []*inbound
	for {
		select {
		case <-*c.queue.ready:
		case <-c.stopped:
			return
		}
		messages = c.queue.pop(messages)
		for !c.original.drained() { // messages from before the queue was replaced come first
			select {
			case <-time.After(time.Millisecond):
			case <-c.stopped:
				return
			}
		}
		for rest := messages; len(rest) > 0; {
			n := c.commit(rest[:min(len(rest), maxCommit)])
			if n == 0 {
				c.storeOne(rest[0])
			}
			rest = rest[max(n, 1):]
		}
		clear(messages)
	}
}

// storeOne does what the server's goroutine does with a message. The server reports errors to the producer or in its log.
func (c *committer) storeOne(m *inbound) {
	if batch, invalid := fastBatchOf(m.Reply, m.Header); batch != nil || invalid {
		_ = storeFastBatchMsg(c.stream, batch, m.Subject, m.Reply, m.Header, m.Body, m.Trace)
	} else if id := headerValue(server.JSBatchId, m.Header); len(id) > 0 {
		_ = storeAtomicBatchMsg(c.stream, string(id), m.Subject, m.Reply, m.Header, m.Body, m.Trace)
	} else {
		_ = storeMsg(c.stream, m.Subject, m.Reply, m.Header, m.Body, 0, 0, m.Trace, false, true)
	}
}

// commit stores and acknowledges a prefix of messages, and returns its length. After a failed write or fsync it returns
// 0: the store keeps the error, so storeOne then fails for this message and all later ones.
func (c *committer) commit(messages []*inbound) int {
	if len(messages) < 2 {
		return 0
	}
	used, err := StoreUsed(c.server, c.account)
	if err != nil {
		return 0
	}
	defer func() { clear(c.entries) }()
	began := time.Now()
	n := c.write(messages, c.maxStore-int64(used))
	if n > 0 {
		c.blocks.signal(c.Writer, c.entries)
	}
	if took := time.Since(began); took >= slowCommit {
		time.Sleep(min(took, time.Duration(n)*readTime))
	}
	return n
}

// write is the part of commit that holds the stream's locks. free is the server's remaining storage in bytes.
func (c *committer) write(messages []*inbound, free int64) int {
	c.isolation.Lock()
	defer c.isolation.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !*c.active || !isPlainLog(c.cfg) {
		return 0
	}
	if c.collect(messages, free); len(c.entries) < 2 {
		return 0
	}
	c.newest = 0 // follow the clock if it steps back, as the server does
	n, _ := c.blocks.extend(c.Writer, unchanged{}, c.entries, time.Now().UnixNano())
	c.idsMu.Lock()
	defer c.idsMu.Unlock()
	for i, m := range messages[:n] {
		offset := uint64(c.entries[i].Offset)
		if *c.lastID = c.ids[i]; c.ids[i] != "" {
			addID(c.stream, &ID{c.ids[i], offset, c.newest})
		}
		if m.Reply != "" {
			c.ack = append(strconv.AppendUint(append(c.ack[:0], *c.ackPrefix...), offset, 10), '}')
			c.acks.Send(m.Reply, "", "", nil, c.ack)
		}
	}
	return n
}

// isPlainLog reports whether storing a message in the stream has no effects other than retention.
func isPlainLog(c *server.StreamConfig) bool {
	return c.Retention == server.LimitsPolicy && c.Discard == server.DiscardOld && c.MaxMsgsPer <= 0 &&
		c.RePublish == nil && !c.Sealed && !c.NoAck && !c.AllowMsgCounter
}

// collect fills the batch with the longest prefix of messages that the server would store unconditionally.
func (c *committer) collect(messages []*inbound, free int64) {
	c.entries, c.ids = c.entries[:0], c.ids[:0]
	clear(c.seen)
	c.idsMu.Lock()
	defer c.idsMu.Unlock()
	for i, m := range messages {
		header, id, ok := c.plainHeader(m)
		size := len(header) + len(m.Body)
		if !ok || c.cfg.MaxMsgSize >= 0 && size > int(c.cfg.MaxMsgSize) || id != "" && (c.seen[id] || findID(c.stream, id) != nil) {
			return
		}
		subject := m.Subject
		if !c.transform.IsNil() {
			if transformed, err := c.transform.Interface().(server.SubjectTransformer).Match(subject); err == nil {
				subject = transformed
			}
		}
		if free -= int64(len(subject) + size + recordOverhead); free < 0 {
			return
		}
		c.entries = append(c.entries, entry.Entry{Offset: geo.Offset(*c.last) + geo.Offset(i+1), Subject: bytesOf(subject), Header: header, Body: m.Body})
		c.ids, c.seen[id] = append(c.ids, id), true
	}
}

// plainHeader returns the header to store and the message ID. ok is false if the server may have to act on the message
// in any other way.
func (c *committer) plainHeader(m *inbound) (header []byte, id string, ok bool) {
	if m.Trace != nil || strings.HasSuffix(m.Reply, server.FastBatchSuffix) {
		return nil, "", false
	}
	if header = m.Header; len(header) == 0 {
		return nil, "", true
	}
	if client := headerValue(server.ClientInfoHdr, header); client != nil { // published in another account
		if bytes.Contains(client, []byte(server.FastBatchSuffix)) {
			return nil, "", false
		}
		header = removeHeader(slices.Clone(header), server.ClientInfoHdr)
	}
	directives := bytes.Count(header, []byte("\nNats-"))
	if id = string(headerValue(server.JSMsgId, header)); id != "" {
		directives--
	}
	if string(headerValue(server.JSExpectedStream, header)) == c.cfg.Name {
		directives--
	}
	return header, id, directives == 0 && len(header) <= math.MaxUint16
}

// unchanged is the Form of messages that producers publish.
type unchanged struct{}

func (unchanged) Stored(e *entry.Entry) (subject, header, body []byte) {
	return e.Subject, e.Header, e.Body
}

func (unchanged) TakenAt(subject []byte) string { return string(subject) }
