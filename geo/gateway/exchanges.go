package gateway

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"time"

	"geomq/geo/entry"
	"geomq/geo/group"
)

// exchangeKind is the kind of an exchange with a backend that is more than one request and one opaque reply.
type exchangeKind int

const (
	// The response to a lookup tells what the client uses.
	streamLookup exchangeKind = iota
	subjectLookup
	consumerLookup
	// These requests have several replies.
	batchGet      // ends with a status
	filteredFetch // ends with a message that is no delivery
	fastCommit    // ends with a reply that is not about flow control
	// openBatch is a batch publish that the client has not committed.
	openBatch
)

const (
	// batchTimeout is how long a server keeps a batch publish that receives no message.
	batchTimeout = 10 * time.Second
	// exchangeTimeout is how long any other exchange is remembered. A filtered fetch takes longest.
	exchangeTimeout = group.MaxFetch + maxHold
)

// exchange is an unfinished exchange.
type exchange struct {
	kind   exchangeKind
	stream string // of a lookup
	at     time.Time
}

// statelessEndpoints begin the other requests of the JetStream API that leave nothing behind for the connection.
var statelessEndpoints = []string{
	"INFO", "STREAM.LIST", "STREAM.PURGE.", "STREAM.MSG.", "STREAM.LEADER.",
	"CONSUMER.NAMES.", "CONSUMER.LIST.", "CONSUMER.PAUSE.", "CONSUMER.RESET.", "CONSUMER.UNPIN.", "CONSUMER.LEADER.",
}

var (
	fetchPrefix = []byte(group.FetchSubject(""))
	// managedStream matches the metadata of logs, their views and replicated buckets, which geomq creates in each region.
	managedStream  = regexp.MustCompile(`"(_nats\.)?geomq\.(virtual|role|bucket)":`)
	streamNotFound = []byte(`"err_code":10059`)
	batchOption    = regexp.MustCompile(`"batch"\s*:\s*[1-9]|"multi_last"\s*:\s*\[`)
)

// The methods below require t.mu.

// begin records an exchange. Its key is a reply subject, or the batchKey of a batch.
func (t *tracker) begin(key string, kind exchangeKind, stream string) {
	t.finish(key)
	if t.reserve(entryOverhead + len(key) + len(stream)) {
		t.exchanges[key] = exchange{kind: kind, stream: stream, at: t.now}
	}
}

func (t *tracker) finish(key string) {
	if e, found := t.exchanges[key]; found {
		delete(t.exchanges, key)
		t.size -= entryOverhead + len(key) + len(e.stream)
	}
}

func (t *tracker) expireExchanges() {
	for key, e := range t.exchanges {
		timeout := exchangeTimeout
		if e.kind == openBatch {
			timeout = batchTimeout
		}
		if t.now.Sub(e.at) > timeout {
			t.finish(key)
		}
	}
}

// hasExchange reports whether an exchange of one of these kinds is unfinished.
func (t *tracker) hasExchange(kinds ...exchangeKind) bool {
	for _, e := range t.exchanges {
		if slices.Contains(kinds, e.kind) {
			return true
		}
	}
	return false
}

// noteRequest records a message of the client that has a reply subject.
func (t *tracker) noteRequest(subject, reply []byte) {
	var endpoint []byte
	if bytes.HasPrefix(subject, []byte("$JS.")) && !bytes.HasPrefix(subject, ackPrefix) {
		_, endpoint, _ = bytes.Cut(subject, []byte(".API."))
	}
	pulled, isPull := bytes.CutPrefix(endpoint, []byte("CONSUMER.MSG.NEXT."))
	isFetch := bytes.HasPrefix(subject, fetchPrefix)
	switch {
	case t.closing && (isPull || isFetch):
		t.dropping = true
	case isPull:
		t.notePull(pulled, subject, reply)
	case isFetch:
		t.noteFetch(reply)
	case bytes.HasSuffix(reply, []byte(".$FI")):
		t.noteFastBatch(reply)
	case endpoint != nil:
		t.requests.add(reply)
		t.noteAPIRequest(string(endpoint), string(reply))
	default:
		t.requests.add(reply)
	}
}

// noteAPIRequest records a request of the JetStream API other than a pull request.
func (t *tracker) noteAPIRequest(endpoint, reply string) {
	object, rest, _ := strings.Cut(endpoint, ".")
	verb, names, _ := strings.Cut(strings.TrimPrefix(rest, "DURABLE."), ".")
	stream, _, _ := strings.Cut(names, ".")
	switch object + "." + verb {
	case "STREAM.CREATE", "STREAM.UPDATE", "STREAM.INFO":
		t.begin(reply, streamLookup, stream)
	case "STREAM.NAMES":
		t.begin(reply, subjectLookup, "")
	case "STREAM.DELETE":
		t.removeLocalStream(stream)
	case "CONSUMER.CREATE", "CONSUMER.INFO":
		t.begin(reply, consumerLookup, stream)
	case "CONSUMER.DELETE":
		t.removeConsumer(names)
	case "DIRECT.GET":
		t.sending.inbox = reply
		t.sending.limit = maxInspected
	default:
		if !slices.ContainsFunc(statelessEndpoints, func(prefix string) bool { return strings.HasPrefix(endpoint, prefix) }) {
			t.untracked = "it has sent a JetStream request that may leave state behind, such as a snapshot"
		}
	}
}

// noteFetch records a filtered fetch, which is always from a group.
func (t *tracker) noteFetch(inbox []byte) {
	t.begin(string(inbox), filteredFetch, "")
	if s := t.subscriptionOf(inbox); s != nil && s.consumer == nil {
		s.consumer = &consumer{kind: kindGroup, policy: ackExplicit}
	}
}

// batchKey identifies a batch among the exchanges. No reply subject contains a space.
func batchKey(id []byte) string { return "batch " + string(id) }

// noteAtomicBatch records a message with these headers, if it belongs to an atomic batch.
func (t *tracker) noteAtomicBatch(header []byte) {
	if !bytes.Contains(header, []byte("Nats-Batch-Id:")) {
		return
	}
	key := batchKey(entry.Value(header, "Nats-Batch-Id"))
	if entry.Value(header, "Nats-Batch-Commit") == nil {
		t.begin(key, openBatch, "")
	} else {
		t.finish(key)
	}
}

// noteFastBatch records a message of a fast-ingest batch, whose reply subject is BATCH.SEQUENCE.OPERATION.$FI. Only some
// of these messages are answered.
func (t *tracker) noteFastBatch(reply []byte) {
	key := batchKey(trimTokens(reply, 3))
	commits := bytes.HasSuffix(reply, []byte(".2.$FI")) || bytes.HasSuffix(reply, []byte(".3.$FI"))
	if commits {
		t.finish(key)
		t.begin(string(reply), fastCommit, "")
	} else {
		t.begin(key, openBatch, "")
	}
}

// trimTokens returns a subject without its last n tokens.
func trimTokens(subject []byte, n int) []byte {
	for range n {
		subject = subject[:max(bytes.LastIndexByte(subject, '.'), 0)]
	}
	return subject
}

// noteReply examines a reply that belongs to an exchange.
func (t *tracker) noteReply(inbox string, header, body []byte) {
	e, found := t.exchanges[inbox]
	switch {
	case !found || isStatus(header): // a status ends any exchange
	case e.kind == batchGet, e.kind == fastCommit && bytes.HasPrefix(body, []byte(`{"type":`)):
		return
	case e.kind == streamLookup:
		t.noteStreamInfo(e.stream, body)
	case e.kind == consumerLookup:
		t.noteConsumerInfo(e.stream, body)
	case e.kind == subjectLookup && bytes.Contains(body, []byte(`"total":0,`)) && !isError(body):
		t.addLocalStream("") // its name is unknown
	}
	t.finish(inbox)
}

func isError(response []byte) bool { return bytes.Contains(response, []byte(`"error":{`)) }

// noteStreamInfo examines the response to a request that creates, updates or looks up a stream. A stream that was not found
// counts as local too, because it may exist in another region, where the application would find it after a reconnect.
func (t *tracker) noteStreamInfo(stream string, body []byte) {
	isPartOfLog := strings.Contains(stream, "@")
	switch {
	case isPartOfLog || t.usage.isLog(stream) || managedStream.Match(body):
		t.removeLocalStream(stream)
	case !isError(body) || bytes.Contains(body, streamNotFound):
		t.addLocalStream(stream)
	}
}

func (t *tracker) addLocalStream(name string) {
	if !t.localStreams[name] && t.reserve(entryOverhead+len(name)) {
		t.localStreams[name] = true
	}
}

func (t *tracker) removeLocalStream(name string) {
	if t.localStreams[name] {
		delete(t.localStreams, name)
		t.size -= entryOverhead + len(name)
	}
}
