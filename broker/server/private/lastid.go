package private

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// A replicated stream checks Nats-Expected-Last-Msg-Id only after Raft has committed the message, and treats a mismatch as a
// write error. All copies then stop, and stop again whenever they replay their Raft logs. The header must therefore never be
// proposed. The leader replaces it with Nats-Expected-Last-Sequence, which the server checks before the proposal.

const (
	// wrongIDPrefix and the stream's last ID precede the reply subject of a message that expects another ID. Clients cannot forge
	// that, because the server refuses reply and deliver subjects below $JS.EVENT.
	wrongIDPrefix = "$JS.EVENT.GEOMQ.WRONGID."
	// mismatchHeader makes the server reject a message, because no stream has this name.
	mismatchHeader = "NATS/1.0\r\n" + server.JSExpectedStream + ": no.stream\r\n\r\n"
	// impossibleSequence is higher than any stream reaches.
	impossibleSequence = 1 << 62
	// lastIDTimeout limits the wait for the stream's lock, whose holder may be waiting for the inbound queue.
	lastIDTimeout = time.Second
)

// lastIDChecker checks Nats-Expected-Last-Msg-Id for one stream.
type lastIDChecker struct {
	size func(*inbound) uint64 // the server's own

	mu       *sync.RWMutex // the stream's; guards the fields below
	id       *string
	sequence *uint64
}

func lastIDCheckerOf(s Stream) (*lastIDChecker, error) {
	c := &lastIDChecker{}
	parts := s.at.Elem()
	return c, errors.Join(fieldPtr(parts, "mu", &c.mu), fieldPtr(parts, "lmsgId", &c.id), fieldPtr(parts, "lseq", &c.sequence))
}

// CheckLastMessageID makes the stream check Nats-Expected-Last-Msg-Id before it proposes a message, until it stops. Later calls for
// the same stream have no effect.
func (s Stream) CheckLastMessageID() error {
	inMu, inSize, inErr := s.inboundHook()
	outMu, outSize, outErr := s.outboundHook()
	c, checkerErr := lastIDCheckerOf(s)
	if err := errors.Join(inErr, outErr, checkerErr); err != nil {
		return err
	}
	outMu.Lock()
	*outSize = outboundQueue{outMu}.observe
	outMu.Unlock()

	inMu.Lock()
	defer inMu.Unlock()
	c.size = *inSize
	if c.size == nil {
		return fmt.Errorf("%w: a stream's inbound queue has no size limit", ErrUnsupported)
	}
	if reflect.ValueOf(c.size).Pointer() != reflect.ValueOf(c.observe).Pointer() { // all checkers have the same code
		*inSize = c.observe
	}
	return nil
}

// observe is the size function of the inbound queue.
func (c *lastIDChecker) observe(m *inbound) uint64 {
	c.translate(m)
	return c.size(m)
}

// last returns the ID and the sequence of the last stored message. If the stream stays locked, the ID is empty, which no
// message can expect.
func (c *lastIDChecker) last() (id string, sequence uint64) {
	for deadline := time.Now().Add(lastIDTimeout); !c.mu.TryRLock(); time.Sleep(pollInterval) {
		if time.Now().After(deadline) {
			return "", 0
		}
	}
	defer c.mu.RUnlock()
	return *c.id, *c.sequence
}

// translate replaces a message's expected ID with an expected sequence. A message with a wrong ID is left for the server to
// refuse, because it may be the retry of a stored one.
func (c *lastIDChecker) translate(m *inbound) {
	expectedID := string(headerValue(server.JSExpectedLastMsgId, m.Header))
	if expectedID == "" {
		return
	}
	id, sequence := c.last()
	expectedSequence := string(headerValue(server.JSExpectedLastSeq, m.Header))
	switch {
	case id != expectedID:
		sequence = impossibleSequence
		if m.Reply != "" {
			m.Reply = wrongIDPrefix + base64.RawURLEncoding.EncodeToString([]byte(id)) + "." + m.Reply
		}
	case expectedSequence != "" && expectedSequence != strconv.FormatUint(sequence, 10):
		sequence = impossibleSequence
	}
	header := removeHeader(bytes.Clone(m.Header), server.JSExpectedLastSeq)
	header = removeHeader(header, server.JSExpectedLastMsgId)
	if header == nil { // it had no other fields
		header = []byte("NATS/1.0\r\n\r\n")
	}
	version, fields, _ := bytes.Cut(header, []byte("\r\n"))
	m.Header = fmt.Appendf(nil, "%s\r\n%s: %d\r\n%s", version, server.JSExpectedLastSeq, sequence, fields)
	if len(headerValue(server.JSExpectedLastMsgId, m.Header)) > 0 { // the block is malformed
		m.Header = []byte(mismatchHeader)
	}
}

// applyWrongID removes wrongIDPrefix from the destination of a reply, and gives the reply the error of a wrong ID.
func applyWrongID(m *outbound) {
	rest, found := strings.CutPrefix(m.Destination, wrongIDPrefix)
	if !found {
		return
	}
	var encoded string
	encoded, m.Destination, _ = strings.Cut(rest, ".")
	id, _ := base64.RawURLEncoding.DecodeString(encoded) // translate has encoded it

	// The server sends Buffer, and splits it at the length of Header.
	reply := AsMessage(&m.Message)
	split := len(reply.Header)
	reply.Buffer = slices.Concat(reply.Header, withWrongID(reply.Body, string(id)))
	reply.Header = reply.Buffer[:split:split]
	reply.Body = reply.Buffer[split:]
}

// withWrongID replaces the error of a wrong sequence in a reply.
func withWrongID(reply []byte, id string) []byte {
	var response server.JSPubAckResponse
	if json.Unmarshal(reply, &response) != nil || response.Error == nil {
		return reply
	}
	if !server.IsNatsErr(response.Error, server.JSStreamWrongLastSequenceErrF) {
		return reply
	}
	response.Error = server.NewJSStreamWrongLastMsgIDError(id)
	refusal, _ := json.Marshal(response) // it was unmarshalled
	return withErrorOf(reply, refusal)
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
