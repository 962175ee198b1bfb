package private

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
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
	// wrongIDPrefix is the verdict of a message that expects another ID. Its argument is the stream's last ID.
	wrongIDPrefix = verdictPrefix + "WRONGID."
	// impossibleSequence is higher than any stream reaches.
	impossibleSequence = 1 << 62
	// lastIDTimeout limits the wait for the stream's lock, whose holder may be waiting for the inbound queue.
	lastIDTimeout = time.Second
)

// lastIDChecker checks Nats-Expected-Last-Msg-Id for one stream.
type lastIDChecker struct {
	mu       *sync.RWMutex // the stream's; guards the fields below
	id       *string
	sequence *uint64
}

func lastIDCheckerOf(s Stream) (*lastIDChecker, error) {
	c := &lastIDChecker{}
	parts := s.at.Elem()
	return c, errors.Join(fieldPtr(parts, "mu", &c.mu), fieldPtr(parts, "lmsgId", &c.id), fieldPtr(parts, "lseq", &c.sequence))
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
func applyWrongID(destination string, reply []byte) (string, []byte) {
	rest, found := strings.CutPrefix(destination, wrongIDPrefix)
	if !found {
		return destination, reply
	}
	encoded, destination, _ := strings.Cut(rest, ".")
	var response server.JSPubAckResponse
	if json.Unmarshal(reply, &response) != nil || response.Error == nil {
		return destination, reply
	}
	if !server.IsNatsErr(response.Error, server.JSStreamWrongLastSequenceErrF) {
		return destination, reply
	}
	id, _ := base64.RawURLEncoding.DecodeString(encoded) // translate has encoded it
	response.Error = server.NewJSStreamWrongLastMsgIDError(string(id))
	refusal, _ := json.Marshal(response) // it was unmarshalled
	return destination, withErrorOf(reply, refusal)
}
