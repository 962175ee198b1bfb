package private

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Each of a stream's queues passes a new element to a function that returns its size. A Tap wraps those functions, and
// so sees every published message before the stream does, and every reply before its producer does.

// Tap observes and checks the messages that clients publish to a stream. Its functions run while a queue is locked, and
// must not block.
type Tap struct {
	// OwnInbox begins the reply subjects of messages that the Tap ignores.
	OwnInbox string
	// Latency, if not nil, receives the time from the arrival of a message until its reply is queued, for one message
	// per sampleInterval.
	Latency func(time.Duration)
	// Check, if not nil, is called for each message that has a Nats-Expected header. header returns a header's value.
	Check func(subject string, header func(name string) string) Verdict
	// Confirmer, if not nil, may refuse messages and hold back their acknowledgements.
	Confirmer Confirmer
	// Clustered must be set in a cluster, where the server cannot be left to check Nats-Expected-Last-Msg-Id.
	Clustered bool
}

// Verdict is the result of Tap.Check. The zero value leaves the message to the server.
type Verdict struct {
	// Alias is another name of the stream, which the message expects. The header Nats-Expected-Stream is removed, and
	// the acknowledgement has that name.
	Alias string
	// Refusal is the reply to a message that must not be stored.
	Refusal []byte
}

// outbound has the layout of a message in a stream's outbound queue.
type outbound struct {
	Destination string          `server:"dsubj"`
	Reply       string          `server:"reply"`
	Message     server.StoreMsg `server:"StoreMsg"`
	Consumer    unsafe.Pointer  `server:"o"`
}

// Install attaches the Tap to a stream until that stops. Later calls for the same stream have no effect.
func (t Tap) Install(s Stream) error {
	in, err := inboundQueueOf(s)
	if err != nil {
		return err
	}
	inSize, inErr := sizeFuncOf[inbound](in.at, "func(*server.inMsg) uint64")
	outMu, outSize, outErr := s.outboundHook()
	sender, senderErr := s.Sender()
	stored, copyErr := s.Copy()
	lastID, lastIDErr := lastIDCheckerOf(s)
	if err := errors.Join(inErr, outErr, senderErr, copyErr, lastIDErr); err != nil {
		return err
	}

	outMu.Lock()
	defer outMu.Unlock()
	if isTapped(*outSize) {
		return nil
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	size := *inSize
	if size == nil {
		return fmt.Errorf("%w: a stream's inbound queue has no size limit", ErrUnsupported)
	}
	sampler := newLatencySampler(t.Latency)
	*inSize = func(m *inbound) uint64 {
		if !strings.HasPrefix(m.Reply, t.OwnInbox) {
			sampler.arrived(m.Reply)
			t.check(m)
		}
		if t.Clustered {
			lastID.translate(m)
		}
		return size(m)
	}
	*outSize = func(m *outbound) uint64 {
		applyVerdict(m)
		if t.Confirmer != nil {
			t.hold(m, sender, geo.Offset(stored.hook.last.Load()))
		}
		sampler.replied(m.Destination)
		return outboundQueue{outMu}.observe(m)
	}
	return nil
}

func (t Tap) confirms() bool { return t.Confirmer != nil && t.Confirmer.Enabled() }

// sizeFuncOf returns the address of a queue's size function, which must have the given signature. T must have the layout
// of the queue's elements.
func sizeFuncOf[T any](queue reflect.Value, signature string) (*func(*T) uint64, error) {
	size := field(queue.Elem(), "calc")
	if !size.IsValid() || size.Type().String() != signature {
		return nil, fmt.Errorf("%w: a queue has no field calc of type %s", ErrUnsupported, signature)
	}
	if !layoutMatches() || !sameLayout(size.Type().In(0).Elem(), reflect.TypeFor[T]()) {
		return nil, fmt.Errorf("%w: the argument of %s has an unexpected layout", ErrUnsupported, signature)
	}
	return (*func(*T) uint64)(size.Addr().UnsafePointer()), nil
}

// A verdict travels with its message, in the reply subject: one of these prefixes, an argument, and the producer's own
// reply subject. Clients cannot forge that, because the server refuses reply and deliver subjects below $JS.EVENT.
const (
	verdictPrefix = "$JS.EVENT.GEOMQ."
	aliasPrefix   = verdictPrefix + "ALIAS."
	refusalPrefix = verdictPrefix + "REFUSAL."
)

var (
	expectedPrefix = []byte("Nats-Expected-")
	// mismatchHeader makes the server reject a message, because no stream has this name.
	mismatchHeader = "NATS/1.0\r\n" + server.JSExpectedStream + ": no.stream\r\n\r\n"
)

// check prepares a published message according to its verdict.
func (t Tap) check(m *inbound) {
	var verdict Verdict
	if t.confirms() && m.Reply != "" { // a producer that expects no reply would not learn of a refusal
		verdict.Refusal = t.Confirmer.Refusal()
	}
	if verdict.Refusal == nil && t.Check != nil && bytes.Contains(m.Header, expectedPrefix) {
		verdict = t.Check(m.Subject, func(name string) string { return string(headerValue(name, m.Header)) })
	}
	var prefix string
	switch {
	case verdict.Refusal != nil:
		m.Header = []byte(mismatchHeader)
		prefix = refusalPrefix + base64.RawURLEncoding.EncodeToString(verdict.Refusal) + "."
	case verdict.Alias != "":
		m.Header = removeHeader(m.Header, server.JSExpectedStream)
		prefix = aliasPrefix + verdict.Alias + "."
	default:
		return
	}
	// The followers of a cluster remember the reply subject of a batch, and may use it later. They never see a refused message.
	remembered := verdict.Refusal == nil && strings.HasSuffix(m.Reply, server.FastBatchSuffix)
	if m.Reply != "" && !remembered {
		m.Reply = prefix + m.Reply
	}
}

// applyVerdict rewrites the server's reply to a message that had a verdict, and restores its destination.
func applyVerdict(m *outbound) {
	if !strings.HasPrefix(m.Destination, verdictPrefix) {
		return
	}
	reply := AsMessage(&m.Message)
	var body []byte
	m.Destination, body = applyWrongID(m.Destination, reply.Body)
	if rest, ok := strings.CutPrefix(m.Destination, refusalPrefix); ok {
		var encoded string
		encoded, m.Destination, _ = strings.Cut(rest, ".")
		refusal, _ := base64.RawURLEncoding.DecodeString(encoded) // check has encoded it
		if strings.HasSuffix(m.Destination, server.FastBatchSuffix) {
			refusal = withErrorOf(body, refusal)
		}
		body = refusal
	} else if rest, ok := strings.CutPrefix(m.Destination, aliasPrefix); ok {
		var alias string
		alias, m.Destination, _ = strings.Cut(rest, ".")
		body = withStreamName(body, alias)
	}
	// The server sends Buffer, and splits it at the length of Header.
	split := len(reply.Header)
	reply.Buffer = append(bytes.Clone(reply.Header), body...)
	reply.Header = reply.Buffer[:split:split]
	reply.Body = reply.Buffer[split:]
}

// withErrorOf replaces the error in a reply, if it has one, with that of refusal. A refused message of a fast-ingest batch can
// cause several replies, which also report the batch's progress.
func withErrorOf(reply, refusal []byte) []byte {
	var old, next struct{ Error json.RawMessage }
	if json.Unmarshal(reply, &old) != nil || json.Unmarshal(refusal, &next) != nil || old.Error == nil {
		return reply
	}
	return bytes.Replace(reply, old.Error, next.Error, 1)
}

// withStreamName returns a publish acknowledgement of a log's stream with another name.
func withStreamName(ack []byte, name string) []byte {
	const key = `"stream":`
	before, value, found := bytes.Cut(ack, []byte(key+`"`))
	if !found {
		return ack
	}
	_, after, _ := bytes.Cut(value, []byte(`"`)) // the name of a log's stream contains no quotation mark
	quoted, _ := json.Marshal(name)              // a string always marshals
	return slices.Concat(before, []byte(key), quoted, after)
}
