package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"geomq/geo/group"
	"geomq/internal/base/sys"
)

const (
	// maxTrackedBytes limits the memory for one client's subscriptions and consumers. A client that has more is not moved.
	maxTrackedBytes = 4 << 20
	// entryOverhead is the memory that a subscription or a consumer needs in addition to its names.
	entryOverhead = 200
	// maxInspected limits the part of a consumer's configuration, or of a status, that is examined.
	maxInspected = 16 << 10
)

// tracker follows the protocol of a client's connection. It knows which requests are unanswered, and what another
// backend needs to continue the connection. It is safe for concurrent use.
type tracker struct {
	connect []byte // the client's CONNECT line
	options connectOptions
	// answered is signalled when the last request in flight is answered.
	answered sys.Signal

	mu            sync.Mutex // guards the fields below
	fromClient    framer
	fromBackend   framer
	sawPong       bool // the backend has answered a PING
	requests      requestSet
	usage         usage
	subscriptions map[string]*subscription // by the client's ID for them
	bySubject     map[string]*subscription // the latest one for each subject
	// readers are keyed by pushKey, by "STREAM.NAME", or by "STREAM" if the server chooses a pull consumer's name.
	readers        map[string]*reader
	readersExpired time.Time // the last call of expireReaders
	// creating is the consumer whose configuration the client is sending, and config the part received so far.
	creating string
	config   []byte
	// answering is the subscription whose cancellation the backend may be answering, and answer the part received so far.
	answering *subscription
	answer    []byte
	size      int // bytes that count against maxTrackedBytes
}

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
	// pullSubject and pullInbox are those of the last pull request that it receives the messages of, if any.
	pullSubject, pullInbox string
	// cancelling is set from a cancellation of its pull requests until the backend has confirmed that.
	cancelling bool
}

func (s *subscription) size() int {
	return entryOverhead + len(s.id) + len(s.subject) + len(s.queue) + len(s.pullSubject) + len(s.pullInbox)
}

// newTracker returns a tracker for a client that has sent this first line.
func newTracker(connect []byte) *tracker {
	t := &tracker{
		connect: bytes.Clone(connect), options: connectOptions{Verbose: true}, answered: sys.NewSignal(),
		subscriptions: map[string]*subscription{}, bySubject: map[string]*subscription{},
	}
	if text, ok := argument(connect, connectOp); ok {
		_ = json.Unmarshal(text, &t.options) // the server refuses invalid JSON
	}
	return t
}

// observeClient consumes data from the client, and returns the number of bytes consumed. That is all of p, unless stop
// is set and an operation ends earlier. It reports whether those bytes end with a complete operation.
func (t *tracker) observeClient(p []byte, stop bool) (n int, atBoundary bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requests.expire(time.Now())
	for n < len(p) {
		n += t.fromClient.next(p[n:], clientObserver{t})
		if stop && t.fromClient.atBoundary() {
			break
		}
	}
	return n, t.fromClient.atBoundary()
}

// observeBackend consumes data that has been written to the client.
func (t *tracker) observeBackend(p []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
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

// idle reports whether the client has received the complete replies to all of its requests.
func (t *tracker) idle() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requests.expire(time.Now())
	return t.requests.empty() && t.fromBackend.atBoundary()
}

// obstacle returns why the connection cannot continue at another backend, or "".
func (t *tracker) obstacle() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expireReaders()
	switch {
	case t.options.Signature != "":
		return "its login is signed for one server"
	case t.options.Verbose:
		return "it uses verbose mode"
	case len(t.readers) > 0:
		return "it has an ordered consumer or a watcher"
	case t.size > maxTrackedBytes:
		return "it has too many subscriptions"
	case t.fromClient.broken || t.fromBackend.broken:
		return "its protocol is not understood"
	}
	for _, s := range t.subscriptions {
		if s.cancelling {
			return "it pulls from a consumer that is not on a log's name, and would not notice that its requests are gone"
		}
	}
	return ""
}

// cancellations returns requests that end the client's pull requests, and records them as unanswered.
func (t *tracker) cancellations() (text []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.subscriptions {
		if s.pullInbox != "" {
			text = fmt.Appendf(text, "PUB %s %s %d\r\n%s\r\n", s.pullSubject, s.pullInbox, len(group.CancelPulls), group.CancelPulls)
			t.requests.add([]byte(s.pullInbox))
			s.cancelling = true
		}
	}
	return text
}

// restart returns the subscriptions for a new backend, when the old one has sent its last byte. It reports false if that
// was in the middle of an operation.
func (t *tracker) restart() (text []byte, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requests = requestSet{}
	for _, s := range t.subscriptions {
		t.setPull(s, "", "")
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

func (t *tracker) subscribe(s *subscription) {
	if t.size > maxTrackedBytes || t.subscriptions[s.id] != nil { // a server ignores a repeated ID
		return
	}
	t.subscriptions[s.id] = s
	t.bySubject[s.subject] = s
	t.size += s.size()
}

// unsubscribe removes a subscription. Once the client has exceeded maxTrackedBytes, its subscriptions are not all known,
// so the size must not decrease.
func (t *tracker) unsubscribe(s *subscription) {
	delete(t.subscriptions, s.id)
	if t.bySubject[s.subject] == s {
		delete(t.bySubject, s.subject)
		t.removeReader(pushKey(s.subject))
	}
	t.touchReaders(s)
	t.release(s.size())
}

func (t *tracker) release(size int) {
	if t.size <= maxTrackedBytes {
		t.size -= size
	}
}

func (t *tracker) setPull(s *subscription, subject, inbox string) {
	t.touchReaders(s)
	t.release(s.size())
	s.pullSubject = subject
	s.pullInbox = inbox
	t.size += s.size()
}

// notePull records a pull request. Clients subscribe to its inbox, or to all inboxes that differ in the last token.
func (t *tracker) notePull(subject, inbox []byte) {
	s := t.bySubject[string(inbox)]
	if s == nil {
		prefix := inbox[:bytes.LastIndexByte(inbox, '.')+1]
		s = t.bySubject[string(prefix)+"*"]
	}
	if s == nil || t.size > maxTrackedBytes {
		return
	}
	if s.pullInbox != string(inbox) || s.pullSubject != string(subject) {
		t.setPull(s, string(subject), string(inbox))
	}
}

// noteRequest records a message that has a reply subject.
func (t *tracker) noteRequest(subject, reply []byte) {
	var endpoint []byte
	if bytes.HasPrefix(subject, []byte("$JS.")) {
		_, endpoint, _ = bytes.Cut(subject, []byte(".API.CONSUMER."))
	}
	if bytes.HasPrefix(endpoint, []byte("MSG.NEXT.")) {
		t.notePull(subject, reply)
		return
	}
	t.requests.add(reply)
	if name, ok := bytes.CutPrefix(endpoint, []byte("CREATE.")); ok {
		tokens := strings.SplitN(string(name), ".", 3) // a filter may follow the stream and the name
		t.creating = strings.Join(tokens[:min(len(tokens), 2)], ".")
	}
	if name, ok := bytes.CutPrefix(endpoint, []byte("DELETE.")); ok {
		t.removeReader(string(name))
	}
}

// clientObserver observes the operations of a client.
type clientObserver struct{ *tracker }

func (t clientObserver) operation(op op, args [][]byte) {
	if len(args) > 0 && (op == opPub || op == opHPub || op == opSub) {
		t.usage.note(args[0])
	}
	switch {
	case op == opPub && len(args) == 3, op == opHPub && len(args) == 4:
		t.noteRequest(args[0], args[1])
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
	}
}

func (t clientObserver) payload(part []byte) {
	if t.creating == "" {
		return
	}
	t.config = appendInspected(t.config, part)
	if t.fromClient.atBoundary() {
		t.noteConfig()
	}
}

// backendObserver observes the operations of a backend.
type backendObserver struct{ *tracker }

func (o backendObserver) operation(op op, args [][]byte) {
	if op == opPong {
		o.sawPong = true
	}
	if op != opMsg {
		return
	}
	subject, id := args[0], args[1]
	o.requests.remove(subject)
	s := o.subscriptions[string(id)]
	if s == nil {
		return
	}
	if s.cancelling && s.pullInbox == string(subject) { // a delivery has the subject of its message instead
		o.answering = s
	}
	s.delivered++
	if s.delivered == s.limit {
		o.unsubscribe(s)
	}
}

func (o backendObserver) payload(part []byte) {
	if o.answering == nil {
		return
	}
	o.answer = appendInspected(o.answer, part)
	if !o.fromBackend.atBoundary() {
		return
	}
	if bytes.Contains(o.answer, []byte(group.CancelledHeader)) {
		o.answering.cancelling = false
	}
	o.answering = nil
	o.answer = nil
}

func appendInspected(text, part []byte) []byte {
	return append(text, part[:min(len(part), maxInspected-len(text))]...)
}
