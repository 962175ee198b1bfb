package storage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/internal/broker/jsapi"
)

// Operations of a fast-ingest batch (ADR-50), the token before ".$FI" in a
// message's reply subject.
const (
	opStart     = 0
	opAppend    = 1
	opCommit    = 2 // stores the message and ends the batch
	opCommitEnd = 3 // ends the batch without storing anything
	opPing      = 4 // queries the batch's progress
)

const (
	// A batch ends when it reaches 1/batchShare of the window.
	batchShare = 4
	// batchFlow requests a progress report every 100 entries, so that a slow disk does not cause a timeout.
	batchFlow = ".100.fail."
	batchEnd  = ".$FI"
)

// batch is the unit that one ack covers: a fast-ingest batch, a segment of a chain, or a single entry.
type batch struct {
	number      uint64
	first, last geo.Offset
	bytes       int
	ended       bool // no more entries will be added
}

func (b *batch) count() uint64 { return uint64(b.last-b.first) + 1 }

// appendReply appends the reply subject for the batch's message with the given sequence.
func appendReply(dst []byte, inbox, id string, number, sequence uint64, op int) []byte {
	dst = append(dst, inbox...)
	dst = append(dst, '.')
	dst = append(dst, id...)
	dst = append(dst, '-')
	dst = strconv.AppendUint(dst, number, 10)
	dst = append(dst, batchFlow...)
	dst = strconv.AppendUint(dst, sequence, 10)
	dst = append(dst, '.')
	dst = strconv.AppendInt(dst, int64(op), 10)
	return append(dst, batchEnd...)
}

// appendPlainReply is appendReply for an entry outside of a batch.
func appendPlainReply(dst []byte, inbox, id string, number uint64) []byte {
	dst = append(dst, inbox...)
	dst = append(dst, '.')
	dst = append(dst, id...)
	dst = append(dst, '-')
	return strconv.AppendUint(dst, number, 10)
}

// batchNumber parses the batch number from an ack's subject and reports whether the ack is for a probe. rest is the
// subject after the inbox.
func batchNumber(rest []byte) (n uint64, probed, ok bool) {
	rest, probed = bytes.CutSuffix(rest, []byte(probeToken))
	token, _, _ := bytes.Cut(rest, []byte("."))
	_, number, ok := bytes.Cut(token, []byte("-"))
	if !ok {
		return 0, false, false
	}
	n, ok = jsapi.Decimal(number)
	return n, probed, ok
}

// response is a server response about a batch.
type response struct {
	// Type is "ack" for progress, "gap" or "err" for a failed batch, and empty for the ack of a complete batch.
	Type      string           `json:"type"`
	Stream    string           `json:"stream"`
	Seq       uint64           `json:"seq"`
	Count     uint64           `json:"count"`
	Duplicate bool             `json:"duplicate"`
	Error     *server.ApiError `json:"error"`
}

// parseResponse decodes a response. Acks of single entries are frequent, so they bypass encoding/json.
func parseResponse(body []byte) (response, error) {
	if a, ok := parsePlainAck(body); ok {
		return a, nil
	}
	var a response
	if err := json.Unmarshal(body, &a); err != nil {
		return a, fmt.Errorf("%w: unexpected response %q", jsapi.ErrRefused, jsapi.Shortened(body))
	}
	return a, nil
}

// parsePlainAck reads {"stream":"NAME","domain":"NAME","seq":N}, with or without
// the domain.
func parsePlainAck(body []byte) (a response, ok bool) {
	rest, isAck := bytes.CutPrefix(body, []byte(`{"stream":"`))
	_, rest, _ = bytes.Cut(rest, []byte(`","`))
	if domain, has := bytes.CutPrefix(rest, []byte(`domain":"`)); has {
		_, rest, _ = bytes.Cut(domain, []byte(`","`))
	}
	number, isSeq := bytes.CutPrefix(rest, []byte(`seq":`))
	number, ends := bytes.CutSuffix(number, []byte("}"))
	if !isAck || !isSeq || !ends {
		return a, false
	}
	a.Count = 1
	a.Seq, ok = jsapi.Decimal(number)
	return a, ok
}
