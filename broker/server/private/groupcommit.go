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
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/entry"
)

// A standalone server writes each message separately. A committer takes over a stream's inbound queue, and stores all
// waiting messages with one write, and with one fsync if the store syncs. It holds the store's lock until these have
// returned, so no consumer, link or stream info can observe an unwritten message, and it sends the
// acknowledgements afterwards. Any message that needs more than a size check and deduplication, or that fails them,
// goes through the server's own code, in order. The store's sync policy is never relaxed.

const (
	// maxCommit limits the messages per write, and with that how long readers are blocked.
	maxCommit = 1024
	// After a synced commit that took slowCommit, the store stays unlocked for readTime per message. Otherwise producers that
	// saturate a slow disk would starve links and consumers.
	slowCommit = 4 * time.Millisecond
	readTime   = 10 * time.Microsecond
	// After a power failure, a log continues beyond the offsets that it may have used. Package checkpoint reserves them
	// for a growth of maxRate messages per second, which small messages would exceed here. maxBurst is the time by which
	// commits may run ahead of that rate.
	maxRate  = 300_000
	maxBurst = 5 * time.Millisecond
	// recordOverhead is the maximum size of a stored message in addition to its subject, header and body.
	recordOverhead = 34
	// idleExpiryInterval is how often a log without new messages releases the memory of expired message IDs.
	idleExpiryInterval = 5 * time.Second
)

// committer is the goroutine that stores a stream's published messages.
type committer struct {
	*Writer
	maxStore        int64
	usedStore       *int64 // atomic
	policy          *Policy
	reservation     Reservation // nil if the stream may use any offset
	original, queue *inboundQueue
	stopped         <-chan struct{}
	acks            Sender
	idsMu           *sync.Mutex // the stream's; guards serverIDs and idWindow; acquired after mu

	// The server has the IDs of the messages that it has stored itself, or found at its start. recent has the others.
	serverIDs *map[string]*ID
	idWindow  *time.Duration
	recent    *recentIDs

	// These are guarded by Writer.mu.
	transform reflect.Value
	ackPrefix *[]byte
	lastID    *string

	// due is when the messages so far would have been stored at maxRate.
	due time.Time

	// The current batch.
	entries []entry.Entry
	ack     []byte
}

// EnableGroupCommit makes a stream of a standalone server share one write among concurrent messages, until the stream
// stops. The account must have no storage limit. It is idempotent. reservation may be nil.
// After an error each message is written separately.
func EnableGroupCommit(s *server.Server, account, name string, reservation Reservation) error {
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
	c := &committer{maxStore: limits.MaxStore, original: original, recent: newRecentIDs(), reservation: reservation}
	if c.Writer, err = WriterOf(s, account, name); err != nil {
		return err
	}
	if c.usedStore, err = storeUsage(s, account); err != nil {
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
	if c.policy, err = PolicyOf(c.store); err != nil {
		return err
	}
	parts := stream.at.Elem()
	if c.transform = field(parts, "itr"); c.transform.Kind() != reflect.Pointer || !c.transform.Type().Implements(reflect.TypeFor[server.SubjectTransformer]()) {
		return fmt.Errorf("%w: field itr is not a subject transform", ErrUnsupported)
	}
	if c.serverIDs, err = stream.ids(); err != nil {
		return err
	}
	return errors.Join(c.EnableBatching(recordOverhead),
		fieldPtr(parts, "ddMu", &c.idsMu), fieldPtr(parts, "ddwin", &c.idWindow),
		fieldPtr(parts, "pubAck", &c.ackPrefix), fieldPtr(parts, "lmsgId", &c.lastID))
}

func (c *committer) run() {
	var messages []*inbound
	var expiry <-chan time.Time // nil unless a timer is running
	for {
		if expiry == nil && !c.recent.empty() {
			expiry = time.After(idleExpiryInterval)
		}
		select {
		case <-*c.queue.ready:
		case <-expiry:
			expiry = nil
		case <-c.stopped:
			return
		}
		c.expireIDs()
		messages = c.queue.pop(messages)
		for !c.original.drained() { // messages from before the queue was replaced come first
			select {
			case <-time.After(time.Millisecond):
			case <-c.stopped:
				return
			}
		}
		for rest := messages; len(rest) > 0; {
			if !c.awaitReservation(rest[0]) {
				rest = rest[1:] // without a reply, as if it had arrived after the fence
				continue
			}
			n := c.commit(rest[:min(len(rest), maxCommit)])
			if n == 0 {
				c.storeOne(rest[0])
			}
			rest = rest[max(n, 1):]
		}
		clear(messages)
	}
}

func (c *committer) expireIDs() {
	if c.recent.empty() {
		return
	}
	c.idsMu.Lock()
	window := *c.idWindow
	c.idsMu.Unlock()
	c.recent.expire(time.Now().Add(-window).UnixNano())
}

// storeOne does what the server's goroutine does with a message. The server reports errors to the producer or in its log.
func (c *committer) storeOne(m *inbound) {
	id := stringOf(headerValue(server.JSMsgId, m.Header))
	if offset, ok := c.recent.find(id); ok {
		remove := c.addTemporaryID(strings.Clone(id), offset)
		defer remove()
	}
	if batch, invalid := fastBatchOf(m.Reply, m.Header); batch != nil || invalid {
		_ = storeFastBatchMsg(c.stream, batch, m.Subject, m.Reply, m.Header, m.Body, m.Trace)
	} else if id := headerValue(server.JSBatchId, m.Header); len(id) > 0 {
		_ = storeAtomicBatchMsg(c.stream, string(id), m.Subject, m.Reply, m.Header, m.Body, m.Trace)
	} else {
		_ = storeMsg(c.stream, m.Subject, m.Reply, m.Header, m.Body, 0, 0, m.Trace, false, true)
	}
}

// addTemporaryID adds a record to the server's IDs until remove is called, so that the server answers a duplicate as usual.
func (c *committer) addTemporaryID(id string, offset uint64) (remove func()) {
	c.idsMu.Lock()
	defer c.idsMu.Unlock()
	if *c.serverIDs == nil {
		*c.serverIDs = map[string]*ID{}
	}
	(*c.serverIDs)[id] = &ID{Text: id, Offset: offset}
	return func() {
		c.idsMu.Lock()
		defer c.idsMu.Unlock()
		delete(*c.serverIDs, id)
	}
}

// commit stores and acknowledges a prefix of messages, and returns its length. After a failed write or fsync it returns
// 0: the store keeps the error, so storeOne then fails for this message and all later ones.
func (c *committer) commit(messages []*inbound) int {
	if len(messages) < 2 {
		return 0
	}
	defer c.reset()
	began := time.Now()
	n := c.write(messages, c.maxStore-atomic.LoadInt64(c.usedStore))
	if n > 0 {
		c.blocks.signal(c.Writer, c.entries)
	}
	if took := time.Since(began); took >= slowCommit && c.policy.Always() {
		time.Sleep(min(took, time.Duration(n)*readTime))
	}
	c.pace(began, n)
	return n
}

// pace blocks while the log is ahead of maxRate, after a commit of n messages.
func (c *committer) pace(began time.Time, n int) {
	if c.due.Before(began) {
		c.due = began
	}
	c.due = c.due.Add(time.Duration(n) * time.Second / maxRate)
	time.Sleep(time.Until(c.due) - maxBurst)
}

// reset empties the batch, which refers to its messages.
func (c *committer) reset() {
	clear(c.entries)
	c.entries = c.entries[:0]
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
	before := *c.last
	now := time.Now().UnixNano()
	c.collect(messages, free)
	if len(c.entries) < 2 {
		c.recent.commit(before, now)
		return 0
	}
	// A reader that resumes after the time of its last message would skip others with the same timestamp.
	for i := range c.entries {
		c.entries[i].Kept = now + int64(i)
	}
	c.newest = 0 // follow the clock if it steps back, as the server does
	n, _ := c.blocks.extend(c.Writer, unchanged{}, c.entries, math.MaxInt64)
	c.recent.commit(before+uint64(n), now)
	if n > 0 {
		*c.lastID = string(headerValue(server.JSMsgId, c.entries[n-1].Header))
	}
	for i, m := range messages[:n] {
		if m.Reply != "" {
			c.ack = append(c.ack[:0], *c.ackPrefix...)
			c.ack = strconv.AppendUint(c.ack, uint64(c.entries[i].Offset), 10)
			c.ack = append(c.ack, '}')
			c.acks.Send(m.Reply, "", "", nil, c.ack)
		}
	}
	return n
}

// isPlainLog reports whether storing a message in the stream has no effects other than retention.
func isPlainLog(c *server.StreamConfig) bool {
	return c.Retention == server.LimitsPolicy && c.Discard == server.DiscardOld && c.MaxMsgsPer <= 0 &&
		c.RePublish == nil && !c.Sealed && !c.NoAck && !c.AllowMsgCounter && !c.AllowAtomicPublish
}

// collect fills the batch with the longest prefix of messages that the server would store unconditionally.
func (c *committer) collect(messages []*inbound, free int64) {
	c.idsMu.Lock()
	defer c.idsMu.Unlock()
	var published, subject string // of the previous message, and how it is stored
	for i, m := range messages {
		header, id, ok := c.plainHeader(m)
		size := len(header) + len(m.Body)
		tooLarge := c.cfg.MaxMsgSize >= 0 && size > int(c.cfg.MaxMsgSize)
		if !ok || tooLarge {
			return
		}
		if m.Subject != published {
			published = m.Subject
			subject = c.storedSubject(published)
		}
		free -= int64(len(subject) + size + recordOverhead)
		if free < 0 {
			return
		}
		offset := *c.last + uint64(i+1)
		if c.isDuplicate(id, offset) {
			return
		}
		c.entries = append(c.entries, entry.Entry{Offset: geo.Offset(offset), Subject: bytesOf(subject), Header: header, Body: m.Body})
	}
}

// isDuplicate reports whether an ID is known, and otherwise stages it for an offset. The caller must hold c.idsMu.
func (c *committer) isDuplicate(id string, offset uint64) bool {
	if id == "" || *c.idWindow <= 0 {
		return false
	}
	return findID(c.stream, id) != nil || !c.recent.stage(id, offset)
}

// storedSubject applies the stream's subject transform.
func (c *committer) storedSubject(published string) string {
	if c.transform.IsNil() {
		return published
	}
	transformed, err := c.transform.Interface().(server.SubjectTransformer).Match(published)
	if err != nil {
		return published
	}
	return transformed
}

// plainHeader returns the header to store and the message ID, which shares its memory. ok is false if the server may have to
// act on the message in any other way.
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
	if id = stringOf(headerValue(server.JSMsgId, header)); id != "" {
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
