package publish

import (
	"encoding/json"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/batch"
	"geomq/geo/jserr"
)

// The replies in this file are those of nats-server, byte for byte.

var (
	statusNoResponders    = []byte("NATS/1.0 503\r\n\r\n")
	statusTooManyRequests = []byte("NATS/1.0 429 Too Many Requests\r\n\r\n")

	// noResponders is the result of a message that no open part receives.
	noResponders = batch.Result{Status: batch.Refused, Code: batch.CodeNoResponders, Description: "no responders: no log accepts this subject at present"}
)

// appendAckPrefix appends an acknowledgement up to its offset.
func appendAckPrefix(dst []byte, stream, domain string) []byte {
	dst = strconv.AppendQuote(append(dst, `{"stream":`...), stream)
	if domain != "" {
		dst = strconv.AppendQuote(append(dst, `,"domain":`...), domain)
	}
	return append(dst, `,"seq":`...)
}

func appendOffset(dst []byte, offset geo.Offset, duplicate bool) []byte {
	dst = strconv.AppendUint(dst, uint64(offset), 10)
	if duplicate {
		dst = append(dst, `,"duplicate": true`...)
	}
	return dst
}

func appendError(dst []byte, stream string, err *server.ApiError) []byte {
	return appendJSON(dst, server.JSPubAckResponse{Error: err, PubAck: &server.PubAck{Stream: stream}})
}

func appendJSON(dst []byte, reply any) []byte {
	text, _ := json.Marshal(reply) // the server's replies always marshal
	return append(dst, text...)
}

// parseError is the inverse of appendError. It returns a nil error for any other reply.
func parseError(reply []byte) (stream string, err *server.ApiError) {
	var parsed struct {
		Error  *server.ApiError
		Stream string
	}
	if json.Unmarshal(reply, &parsed) != nil {
		return "", nil
	}
	return parsed.Stream, parsed.Error
}

// resultOf converts the outcome of attempt.store.
func resultOf(stream string, offset geo.Offset, err *server.ApiError) batch.Result {
	switch err {
	case nil:
		return batch.Result{Status: batch.Stored, Stream: stream, Offset: offset}
	case errDuplicate:
		return batch.Result{Status: batch.Duplicate, Stream: stream, Offset: offset}
	}
	result := batch.Result{Status: batch.Refused, Stream: stream, Code: uint16(err.Code), ErrCode: err.ErrCode, Description: err.Description}
	if jserr.OutcomeUnknown(err.ErrCode) {
		result.Status = batch.Unknown
	}
	return result
}
