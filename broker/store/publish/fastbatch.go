package publish

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// A fast-ingest batch is a series of publishes with numbered reply subjects, of which only some are acknowledged:
//
//	<inbox>.<batch ID>.<flow>.<ok or fail>.<number>.<operation>.$FI
//
// Flow is the most messages that the producer wants per acknowledgement. With "fail", a gap in the numbers or an error ends the
// batch. Each message is stored as it arrives, so a batch needs only a few numbers. The limits are those of nats-server.
const (
	maxBatchID            = 64
	maxFastBatches        = 50_000
	maxFastBatchesPerPart = 1000
	fastBatchTimeout      = 10 * time.Second
	// The batches of a part share maxFlow messages per acknowledgement. defaultFlow applies if the producer's is not a number.
	maxFlow     = 500
	defaultFlow = 10
)

// fastHeader is a parsed reply subject.
type fastHeader struct {
	id        []byte
	flow      int
	gapsOK    bool
	number    uint64
	operation uint64
}

// fastReplySubject returns the producer's reply subject if the message belongs to a fast-ingest batch, and otherwise nil.
func fastReplySubject(reply, header []byte) []byte {
	suffix := []byte(server.FastBatchSuffix)
	// The server replaces the reply subject of a message from a team's account, and records the original in a header.
	if bytes.HasPrefix(reply, []byte("_R_.")) && bytes.Contains(header, suffix) {
		var client struct{ Reply string }
		if json.Unmarshal(headerValue(header, server.ClientInfoHdr), &client) == nil {
			reply = []byte(client.Reply)
		}
	}
	if len(reply) == len(suffix) || !bytes.HasSuffix(reply, suffix) {
		return nil
	}
	return reply
}

func parseFastHeader(subject []byte) (h fastHeader, ok bool) {
	var tokens [6][]byte
	for i := len(tokens) - 1; i >= 0; i-- {
		subject, tokens[i], ok = bytes.CutLast(subject, []byte("."))
		if !ok {
			return h, false
		}
	}
	flow, flowErr := strconv.ParseUint(string(tokens[1]), 10, 63)
	if flowErr != nil || flow == 0 {
		flow = defaultFlow
	}
	number, numberErr := strconv.ParseUint(string(tokens[3]), 10, 64)
	operation, operationErr := strconv.ParseUint(string(tokens[4]), 10, 64)
	mode := string(tokens[2])
	h = fastHeader{id: tokens[0], flow: int(min(flow, maxFlow)), gapsOK: mode == server.FastBatchGapOk, number: number, operation: operation}
	switch {
	case numberErr != nil || operationErr != nil || number == 0 || number == math.MaxUint64:
		return h, false
	case !h.gapsOK && mode != server.FastBatchGapFail:
		return h, false
	case operation == server.FastBatchOpStart:
		return h, number == 1
	case operation == server.FastBatchOpAppend || operation == server.FastBatchOpCommitEob:
		return h, number > 1
	}
	return h, operation <= server.FastBatchOpPing
}

type fastKey struct {
	part *part
	id   string
}

type fastBatch struct {
	fastKey
	gapsOK        bool
	flow, maxFlow int
	// received is the number of the last message, and acknowledged that of the last acknowledgement.
	received, acknowledged uint64
	lastOffset             geo.Offset // of the last message that was stored
	lastActive             time.Time
}

type fastBatches map[fastKey]*fastBatch

// open returns the batch of a message, which may be its first.
func (f fastBatches) open(p *part, h fastHeader) (*fastBatch, *server.ApiError) {
	if b := f[fastKey{p, string(h.id)}]; b != nil {
		return b, nil
	}
	switch {
	case len(h.id) > maxBatchID:
		return nil, server.NewJSBatchPublishInvalidBatchIDError()
	case h.number != 1 || h.operation == server.FastBatchOpPing:
		return nil, server.NewJSBatchPublishUnknownBatchIDError()
	case p.fastBatches >= maxFastBatchesPerPart || len(f) >= maxFastBatches:
		return nil, server.NewJSBatchPublishTooManyInflightError()
	}
	b := &fastBatch{fastKey: fastKey{p, string(h.id)}, gapsOK: h.gapsOK, flow: h.flow, maxFlow: h.flow}
	if p.fastBatches > 0 {
		b.flow = 1
	}
	p.fastBatches++
	f[b.fastKey] = b
	return b, nil
}

func (f fastBatches) remove(b *fastBatch) {
	delete(f, b.fastKey)
	b.part.fastBatches--
}

func (f fastBatches) expire(now time.Time) {
	for _, b := range f {
		if now.Sub(b.lastActive) >= fastBatchTimeout {
			f.remove(b)
		}
	}
}

// advance reports whether an acknowledgement is due, and then moves the flow towards the batch's share.
func (b *fastBatch) advance() bool {
	steps := (b.received - b.acknowledged) / uint64(b.flow)
	if steps == 0 {
		return false
	}
	b.acknowledged += steps * uint64(b.flow)
	share := min(max(maxFlow/b.part.fastBatches, 1), b.maxFlow)
	b.flow = min(max(share, b.flow/2), 2*b.flow)
	return true
}

// fastStep handles one message of a batch.
type fastStep struct {
	in *Ingester
	a  *attempt
	r  *request
	b  *fastBatch
}

func (in *Ingester) processFast(a *attempt, r *request, subject []byte) {
	s := fastStep{in: in, a: a, r: r}
	h, err := s.open(subject)
	if err != nil {
		in.replyError(a, r, err)
		return
	}
	b := s.b
	b.lastActive = a.now

	// A ping repeats the number of the last message.
	isPing := h.operation == server.FastBatchOpPing
	previous := h.number - 1
	if isPing {
		previous = max(h.number, b.received)
	}
	if previous != b.received {
		s.send(server.BatchFlowGap{ExpectedLastSequence: b.received + 1, CurrentSequence: previous + 1})
		if !b.gapsOK || previous < b.received {
			s.finish(b.lastOffset, false)
			return
		}
		b.received = previous
		if isPing {
			b.advance()
		}
	}
	switch h.operation {
	case server.FastBatchOpPing:
		s.acknowledge()
	case server.FastBatchOpCommitEob:
		s.finish(b.lastOffset, false)
	default:
		s.store(h)
	}
}

// open finds the message's batch. After an error, the message counts as missing.
func (s *fastStep) open(subject []byte) (h fastHeader, err *server.ApiError) {
	if err := checkDisk(s.a); err != nil {
		return h, err
	}
	if err := checkSize(s.a); err != nil {
		return h, err
	}
	h, ok := parseFastHeader(subject)
	if !ok {
		return h, server.NewJSBatchPublishInvalidPatternError()
	}
	s.b, err = s.in.fast.open(s.a.part, h)
	if err != nil || !s.a.has(server.JSRequiredApiLevel) {
		return h, err
	}
	if level, err := strconv.Atoi(string(s.a.value(server.JSRequiredApiLevel))); err != nil || level > server.JSApiLevel {
		s.in.fast.remove(s.b)
		return h, server.NewJSRequiredApiLevelError()
	}
	s.a.remove(server.JSRequiredApiLevel)
	return h, nil
}

func (s *fastStep) store(h fastHeader) {
	b := s.b
	b.received = h.number
	isLast := h.operation == server.FastBatchOpCommit
	isFirstOfStrict := h.number == 1 && !h.gapsOK // is answered like a single publish
	if h.number == 1 && !isLast {
		s.acknowledge()
	}
	offset, err := s.a.store(fastChecks)
	if err == nil {
		b.lastOffset = offset
	}
	if err != nil && err != errDuplicate {
		s.fail(h, err)
		return
	}
	if (!isLast || err == errDuplicate) && b.advance() {
		s.acknowledge()
	}
	switch {
	case isLast && isFirstOfStrict:
		s.finish(offset, err == errDuplicate)
	case isLast:
		s.finish(b.lastOffset, false)
	}
}

func (s *fastStep) fail(h fastHeader, err *server.ApiError) {
	if h.number == 1 && !h.gapsOK {
		s.in.fast.remove(s.b)
		s.in.replyError(s.a, s.r, err)
		return
	}
	s.send(server.BatchFlowErr{Sequence: h.number, Error: err})
	if !h.gapsOK || h.operation == server.FastBatchOpCommit {
		s.b.received--
		s.finish(s.b.lastOffset, false)
	}
}

// end is the offset that a Confirmer must await. The batch's own last offset would not cover the originals of its duplicates.
func (s *fastStep) end() geo.Offset { return s.a.tail.Next() - 1 }

func (s *fastStep) acknowledge() {
	end := s.end()
	if s.b.acknowledged == 0 { // it only opens the batch
		end = 0
	}
	body := strconv.AppendUint(append(s.in.body[:0], `{"type":"ack","seq":`...), s.b.acknowledged, 10)
	body = strconv.AppendInt(append(body, `,"msgs":`...), int64(s.b.flow), 10)
	s.in.body = append(body, '}')
	s.in.reply(s.a.part, s.r, nil, s.in.body, end)
}

func (s *fastStep) finish(offset geo.Offset, duplicate bool) {
	s.in.fast.remove(s.b)
	body := appendOffset(append(s.in.body[:0], s.a.part.ackPrefix...), offset, duplicate)
	body = strconv.AppendQuote(append(body, `,"batch":`...), s.b.id)
	body = strconv.AppendUint(append(body, `,"count":`...), s.b.received, 10)
	s.in.body = append(body, '}')
	s.in.reply(s.a.part, s.r, nil, s.in.body, s.end())
}

func (s *fastStep) send(reply any) {
	s.in.body = appendJSON(s.in.body[:0], reply)
	s.in.reply(s.a.part, s.r, nil, s.in.body, 0)
}
