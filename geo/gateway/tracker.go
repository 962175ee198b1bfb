package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"geomq/geo/batch"
	"geomq/internal/sys"
)

const (
	// maxTrackedBytes limits the memory for one client's subscriptions and consumers. A client that has more is not moved.
	maxTrackedBytes = 4 << 20
	// entryOverhead is the memory that a subscription or a consumer needs in addition to its names.
	entryOverhead = 200
	// maxInspected limits the part of a message that is examined, and maxKept the buffer that is kept for the next one.
	maxInspected, maxKept = 64 << 10, 512
	// statusPrefix begins the header of a status message.
	statusPrefix = "NATS/1.0 "
)

var ackPrefix = []byte("$JS.ACK.")

// tracker follows the protocol of a client's connection. It knows the state that the connection has at its backend (see
// the package comment), and what another backend needs to continue it. It is safe for concurrent use.
type tracker struct {
	connect []byte // the client's CONNECT line
	options connectOptions
	// answered is signalled when the last request in flight is answered.
	answered sys.Signal

	mu sync.Mutex // guards the fields below
	// now is the time of the current call. expired and consumersExpired are when old entries were last removed.
	now, expired, consumersExpired time.Time
	fromClient, fromBackend        framer
	sending, receiving             inspection
	sawConnect                     bool
	sawPong                        bool // the backend has answered a PING

	requests      requestSet
	usage         usage
	batch         batchScan
	exchanges     map[string]exchange
	unanswered    unansweredSet
	subscriptions map[string]*subscription // by the client's ID for them
	bySubject     map[string]*subscription // the latest one for each subject
	consumers     map[string]*consumer     // by pushKey, or by "STREAM.NAME"
	localStreams  map[string]bool          // the streams that the client uses, and that exist in only one region
	size          int                      // bytes that count against maxTrackedBytes
	// untracked says why the connection may have further state, or is empty. It is never cleared.
	untracked string

	// settling is set while the gateway waits for the client's answers, and closing if it will then close the connection.
	settling, closing bool
	// dropping is set if the client's current operation is not forwarded.
	dropping bool
}

// inspection collects the beginning of the message that one side is sending, which is examined when it ends.
type inspection struct {
	headerSize, size int
	limit            int // the number of bytes to collect; 0 if the message is not examined
	text             []byte

	inbox string // the reply subject of a direct get, or the subject of a reply in an exchange
	// answers is set if the client answers the message that has the key answered.
	answers  bool
	answered uint64
	mayPull  bool // it is an acknowledgement with a reply subject
	// status is the subscription that may be receiving a status. toPull is set if that is for its last pull request.
	status *subscription
	toPull bool
}

// start begins a message. args are those of its control line, which it returns without the sizes.
func (i *inspection) start(op op, args [][]byte, size int) [][]byte {
	i.size = size
	i.headerSize = 0
	args = args[:len(args)-1]
	if op == opHPub || op == opHMsg {
		headerSize, _ := strconv.Atoi(string(args[len(args)-1])) // a server refuses an invalid size
		i.headerSize = min(max(headerSize, 0), size)
		args = args[:len(args)-1]
	}
	return args
}

func (i *inspection) add(part []byte) {
	missing := min(i.limit, i.size, maxInspected) - len(i.text)
	i.text = append(i.text, part[:min(len(part), missing)]...)
}

func (i *inspection) split() (header, body []byte) {
	n := min(i.headerSize, len(i.text))
	return i.text[:n], i.text[n:]
}

func (i *inspection) reset() {
	if cap(i.text) > maxKept {
		i.text = nil
	}
	*i = inspection{text: i.text[:0]}
}

func isStatus(header []byte) bool { return bytes.HasPrefix(header, []byte(statusPrefix)) }

// connectOptions are the fields of CONNECT that decide whether and how a client can be moved.
type connectOptions struct {
	Verbose   bool   `json:"verbose"`
	Protocol  int    `json:"protocol"`
	Signature string `json:"sig"`
}

// subscription is one SUB of a client.
type subscription struct {
	id, subject, queue string
	// limit is the number of messages after which the subscription ends, or 0.
	limit, delivered int
	role             role
	consumer         *consumer // the one that delivers to it, or nil
	pulls            pulls
	// renewed is set if the client has ended it, and the gateway has subscribed again.
	renewed bool
}

// role is what a client has been seen to use a subscription for.
type role int

const (
	roleUnknown  role = iota
	roleInbox         // it receives the replies to the client's requests
	roleService       // it receives requests, which the client answers
	roleListener      // it receives requests, which the client ignores
)

func (s *subscription) size() int {
	return entryOverhead + len(s.id) + len(s.subject) + len(s.queue) + s.pulls.size()
}

// newTracker returns a tracker for a client that has sent this first line.
func newTracker(connect []byte) *tracker {
	t := &tracker{
		connect: bytes.Clone(connect), options: connectOptions{Verbose: true}, answered: sys.NewSignal(),
		subscriptions: map[string]*subscription{}, bySubject: map[string]*subscription{},
		exchanges: map[string]exchange{}, consumers: map[string]*consumer{}, localStreams: map[string]bool{},
	}
	if text, ok := argument(connect, connectOp); ok {
		_ = json.Unmarshal(text, &t.options) // the server refuses invalid JSON
	}
	return t
}

// observeClient consumes n bytes of the client's data, and returns the data to forward in their place. It consumes all of
// p, unless stop is set and an operation ends earlier. It reports whether those bytes end with a complete operation.
func (t *tracker) observeClient(p []byte, stop bool) (forward []byte, n int, atBoundary bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	for n < len(p) {
		if t.closing {
			kept, consumed := t.filter(p[n:])
			forward = append(forward, kept...)
			n += consumed
		} else {
			n += t.fromClient.next(p[n:], clientObserver{t})
			forward = p[:n:n]
		}
		if len(t.unanswered.acks) > 0 { // an acknowledgement has just ended
			forward = append(forward, t.unanswered.acks...)
			t.unanswered.acks = nil
			break
		}
		if stop && t.fromClient.atBoundary() {
			break
		}
	}
	return forward, n, t.fromClient.atBoundary()
}

// observeBackend consumes data that is about to be written to the client.
func (t *tracker) observeBackend(p []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	for len(p) > 0 {
		p = p[t.fromBackend.next(p, backendObserver{t}):]
	}
	if t.requests.empty() {
		t.answered.Notify()
	}
}

// loggedIn reports whether the client has received a PONG, and is not in the middle of receiving an operation.
func (t *tracker) loggedIn() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sawPong && t.fromBackend.atBoundary()
}

// idle reports whether the backend has sent the complete replies to all requests.
func (t *tracker) idle() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	for _, s := range t.subscriptions {
		if s.pulls.cancelling {
			return false
		}
	}
	return t.requests.empty() && !t.hasExchange(batchGet, filteredFetch, fastCommit) && t.receiving.limit == 0
}

// abandonRequests makes idle ignore the requests so far.
func (t *tracker) abandonRequests() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requests = requestSet{}
	for key := range t.exchanges {
		t.finish(key)
	}
	for _, s := range t.subscriptions {
		s.pulls.cancelling = false
	}
}

// obstacle returns why the connection cannot continue at another backend, or "". Unless final is set, it ignores the state
// that a move ends first.
func (t *tracker) obstacle(final bool) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	switch {
	case t.options.Signature != "":
		return "its login is signed for one server"
	case t.options.Verbose:
		return "it uses verbose mode"
	case t.untracked != "":
		return t.untracked
	case t.fromClient.broken || t.fromBackend.broken:
		return "its protocol is not understood"
	case t.closing:
		return "the gateway is stopping"
	case final && !t.unanswered.onlyOfGroups(t.now):
		return "it has yet to acknowledge messages of a consumer that is not known to be a group"
	case final && t.hasExchange(openBatch):
		return "it has not committed its batch"
	}
	return t.consumerObstacle(final)
}

// usesLocalStream reports whether the client has declared or looked up a stream that exists in only one region.
func (t *tracker) usesLocalStream() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.localStreams) > 0
}

// isBoundToRegion reports whether the client uses a stream other than a log, even without having looked it up.
func (t *tracker) isBoundToRegion() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, c := range t.consumers {
		stream, _, _ := strings.Cut(key, ".")
		if c.kind != kindGroup && !t.usage.isLog(stream) {
			return true
		}
	}
	return len(t.localStreams) > 0
}

// settle returns the operations that stop further requests to the client. If closing is set, they also stop the deliveries
// that need an acknowledgement, and the client's pull requests are dropped from now on. The client must be between two
// operations.
func (t *tracker) settle(closing bool) (text []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.settling = true
	t.closing = t.closing || closing
	for _, s := range t.subscriptions {
		needsAcks := s.consumer != nil && s.consumer.policy != ackNone && s.role != roleInbox
		if s.role == roleService || (closing && needsAcks) {
			text = fmt.Appendf(text, "UNSUB %s\r\n", s.id)
		}
	}
	return text
}

// settled reports whether the client has committed its batches, and has sent the answers that settle has asked to wait for.
func (t *tracker) settled() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	awaitsAnswers := t.settling && t.unanswered.awaits(t.closing, t.now)
	return !awaitsAnswers && !t.hasExchange(openBatch)
}

// restart returns the subscriptions for a new backend, when the old one has sent its last byte. It reports false if that
// was in the middle of an operation.
func (t *tracker) restart() (text []byte, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.settling = false
	t.unanswered.carry()
	for _, s := range t.subscriptions {
		if s.renewed {
			t.unsubscribe(s)
			continue
		}
		t.size -= s.pulls.size()
		s.pulls = pulls{}
		text = fmt.Appendf(text, "SUB %s %s %s\r\n", s.subject, s.queue, s.id)
		if s.limit > 0 {
			s.limit -= s.delivered
			text = fmt.Appendf(text, "UNSUB %s %d\r\n", s.id, s.limit)
		}
		s.delivered = 0
	}
	return text, t.fromBackend.atBoundary()
}

// The remaining methods require t.mu.

// advance sets now, and forgets what has expired.
func (t *tracker) advance() {
	t.now = time.Now()
	t.requests.expire(t.now)
	t.unanswered.expire(t.now)
	if t.now.Sub(t.expired) > time.Second {
		t.expired = t.now
		t.expireExchanges()
	}
}

// filter consumes the client's data like framer.next, and returns the data to forward. A control line is forwarded only
// once it is complete, because it decides whether the operation is dropped.
func (t *tracker) filter(p []byte) (forward []byte, n int) {
	if t.fromClient.atBoundary() {
		t.dropping = false
	}
	start := t.fromClient.line
	n = t.fromClient.next(p, clientObserver{t})
	if t.dropping || len(t.fromClient.line) > 0 {
		return nil, n
	}
	return slices.Concat(start, p[:n]), n
}

// reserve reports whether the tracker may use this many more bytes.
func (t *tracker) reserve(size int) bool {
	if t.size+size > maxTrackedBytes {
		t.untracked = "it has too many subscriptions, consumers or requests"
		return false
	}
	t.size += size
	return true
}

func (t *tracker) subscribe(s *subscription) {
	if t.subscriptions[s.id] != nil || !t.reserve(s.size()) { // a server ignores a repeated ID
		return
	}
	t.subscriptions[s.id] = s
	t.bySubject[s.subject] = s
	if s.consumer == nil {
		s.consumer = t.consumers[pushKey(s.subject)]
	}
}

func (t *tracker) unsubscribe(s *subscription) {
	delete(t.subscriptions, s.id)
	t.size -= s.size()
	if t.bySubject[s.subject] == s {
		delete(t.bySubject, s.subject)
	}
	if s.consumer == nil {
		return
	}
	s.consumer.used = t.now
	key := pushKey(s.subject)
	if t.consumers[key] == nil {
		return
	}
	for _, other := range t.subscriptions {
		if other.subject == s.subject { // another member of the push consumer's queue group
			t.consumerOf(other)
			return
		}
	}
	t.removeConsumer(key)
}

// subscriptionOf returns the subscription for an inbox, or nil. Clients subscribe to it, or to all inboxes that differ in
// the last token.
func (t *tracker) subscriptionOf(inbox []byte) *subscription {
	if s := t.bySubject[string(inbox)]; s != nil {
		return s
	}
	return t.bySubject[string(trimTokens(inbox, 1))+".*"]
}

// clientObserver observes the operations of a client.
type clientObserver struct{ *tracker }

func (t clientObserver) operation(op op, args [][]byte) {
	if len(args) > 0 && (op == opPub || op == opHPub || op == opSub) {
		t.usage.note(args[0])
	}
	switch {
	case op == opPub, op == opHPub:
		t.publish(t.sending.start(op, args, t.fromClient.size()))
	case op == opPing, op == opPong:
	case op == opConnect && !t.sawConnect:
		t.sawConnect = true
	case op == opSub && len(args) == 2:
		t.subscribe(&subscription{subject: string(args[0]), id: string(args[1])})
	case op == opSub && len(args) == 3:
		t.subscribe(&subscription{subject: string(args[0]), queue: string(args[1]), id: string(args[2])})
	case op == opUnsub && len(args) > 0:
		s := t.subscriptions[string(args[0])]
		if s == nil {
			return
		}
		s.limit = 0
		if len(args) > 1 {
			s.limit, _ = strconv.Atoi(string(args[1])) // otherwise it ends now, as in a server
		}
		if s.delivered >= s.limit {
			t.unsubscribe(s)
		}
	default:
		t.untracked = "it has logged in twice, or has sent an unknown operation"
	}
}

// publish begins a message with a subject, and possibly a reply subject.
func (t clientObserver) publish(subjects [][]byte) {
	if len(subjects) == 0 { // a server closes the connection
		return
	}
	m := &t.sending
	if string(subjects[0]) == batch.Subject {
		t.beginBatch(m)
	}
	m.limit = m.headerSize
	m.answered, m.answers = t.unanswered.find(subjects[0])
	isRequest := len(subjects) > 1
	m.mayPull = isRequest && bytes.HasPrefix(subjects[0], ackPrefix)
	if m.answers || m.mayPull {
		m.limit += len("+ACK")
	}
	if isRequest {
		t.noteRequest(subjects[0], subjects[1])
	}
}

func (t clientObserver) payload(part []byte) {
	t.scanBatch(part)
	m := &t.sending
	if m.limit == 0 {
		return
	}
	m.add(part)
	if !t.fromClient.atBoundary() {
		return
	}
	header, body := m.split()
	t.noteAtomicBatch(header)
	if m.answers {
		t.unanswered.answer(m.answered, body, t.now)
	}
	if m.mayPull && bytes.HasPrefix(body, []byte("+NXT")) {
		t.untracked = "it pulls with its acknowledgements"
	}
	if m.inbox != "" && batchOption.Match(body) {
		t.begin(m.inbox, batchGet, "")
	}
	m.reset()
}

// backendObserver observes the operations of a backend.
type backendObserver struct{ *tracker }

func (o backendObserver) operation(op op, args [][]byte) {
	if op == opPong {
		o.sawPong = true
	}
	if op != opMsg && op != opHMsg {
		return
	}
	m := &o.receiving
	args = m.start(op, args, o.fromBackend.size())
	if len(args) < 2 {
		o.fromBackend.broken = true
		return
	}
	subject, id := args[0], args[1]
	isReply := o.requests.remove(subject)
	if _, found := o.exchanges[string(subject)]; found {
		m.inbox = string(subject)
		m.limit = maxInspected
	}
	s := o.subscriptions[string(id)]
	if s == nil {
		return
	}
	if isReply && s.role == roleUnknown {
		s.role = roleInbox
	}
	if m.headerSize > 0 && m.headerSize == m.size {
		m.status = s
		m.toPull = s.pulls.inbox == string(subject)
		m.limit = maxInspected
	}
	if len(args) > 2 {
		o.expectAnswer(s, args[2])
	}
	s.delivered++
	if s.delivered == s.limit {
		o.unsubscribe(s)
	}
}

// expectAnswer records a message to a subscription that has a reply subject.
func (o backendObserver) expectAnswer(s *subscription, reply []byte) {
	// Requests to a subscription without a role are not stopped while the client settles, so they would prolong that.
	mayAnswer := s.role == roleService || (s.role == roleUnknown && !o.settling)
	switch {
	case bytes.HasPrefix(reply, ackPrefix):
		o.unanswered.addDelivery(o.consumerOf(s), reply, o.now)
	case bytes.HasPrefix(reply, []byte("$JS.FC.")): // flow control starts anew at another backend
	case mayAnswer:
		o.unanswered.add(reply, received{at: o.now, service: s})
	}
}

func (o backendObserver) payload(part []byte) {
	m := &o.receiving
	if m.limit == 0 {
		return
	}
	m.add(part)
	if !o.fromBackend.atBoundary() {
		return
	}
	header, body := m.split()
	if m.inbox != "" {
		o.noteReply(m.inbox, header, body)
	}
	if m.status != nil && isStatus(header) {
		o.noteStatus(m.status, header, m.toPull)
	}
	m.reset()
}
