package storage

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
)

// ackWait is the timeout for one attempt. jsapi.Timeout limits all attempts together.
const ackWait = 2 * time.Second

// Put writes a record and returns its sequence. If the key exists, it returns the existing sequence for the same bytes
// and ErrKeyExists for different ones. It may also return ErrKey, ErrTooLarge, ErrNotFlushed, ErrEngine, or a context error
// after at most five seconds. The record may then exist or not, and the call can be repeated.
func (j *Journal) Put(ctx context.Context, key string, data []byte) (seq uint64, err error) {
	seq, err = j.put(ctx, key, data)
	if err == nil {
		err = j.flushed(seq)
	}
	if err != nil {
		return 0, fmt.Errorf("write %.100q into journal %s: %w", key, j.Name(), err)
	}
	return seq, nil
}

// put is Put without flushing.
func (j *Journal) put(ctx context.Context, key string, data []byte) (seq uint64, err error) {
	m, err := j.message(key, data)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	err = jsapi.Retry(ctx, func() error {
		seq, err = j.publish(ctx, m)
		if jsapi.HasCode(err, jsapi.CodePerSubjectFull) {
			seq, err = j.checkExisting(ctx, key, data, err)
		}
		return err
	})
	return seq, j.explained(err)
}

// Append writes a record only if the journal's last sequence (see Last) is after. A *jsapi.FencedError indicates a
// concurrent write, which the caller should read before trying again. Append is idempotent: it succeeds if the same
// record is already at after + 1.
func (j *Journal) Append(ctx context.Context, after uint64, key string, data []byte) (seq uint64, err error) {
	seq, err = j.append(ctx, after, key, data)
	if err == nil {
		err = j.flushed(seq)
	}
	if err != nil {
		return 0, fmt.Errorf("append %.100q to journal %s: %w", key, j.Name(), err)
	}
	return seq, nil
}

func (j *Journal) append(ctx context.Context, after uint64, key string, data []byte) (seq uint64, err error) {
	m, err := j.message(key, data)
	if err != nil {
		return 0, err
	}
	m.Header = nats.Header{server.JSExpectedLastSeq: {strconv.FormatUint(after, 10)}}
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	err = jsapi.Retry(ctx, func() error {
		seq, err = j.publish(ctx, m)
		if jsapi.HasCode(err, jsapi.CodeWrongLast) || jsapi.HasCode(err, jsapi.CodePerSubjectFull) {
			seq, err = j.appended(ctx, after, key, data, err)
		}
		return err
	})
	if err != nil || seq == after+1 {
		return seq, j.explained(err)
	}
	// A cluster checks the expected sequence before it orders proposals, so the record was stored after a concurrent
	// one and must be removed.
	return 0, errors.Join(&jsapi.FencedError{Stream: j.stream, Offset: offsetOf(after + 1), Last: offsetOf(seq)}, j.remove(ctx, seq))
}

func (j *Journal) message(key string, data []byte) (*nats.Msg, error) {
	token, err := keyToken(key)
	if err != nil {
		return nil, err
	}
	if len(data) > j.MaxData() {
		return nil, fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrTooLarge, len(data), j.MaxData())
	}
	return &nats.Msg{Subject: j.ingest + token, Data: data}, nil
}

// publish sends a record once.
func (j *Journal) publish(ctx context.Context, m *nats.Msg) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, ackWait)
	defer cancel()
	answer, err := j.home.API.Conn.RequestMsgWithContext(ctx, m)
	if err != nil {
		return 0, err
	}
	return AckedSequence(answer.Data)
}

// AckedSequence returns the sequence in a publish acknowledgement, or its error.
func AckedSequence(answer []byte) (uint64, error) {
	var ack server.JSPubAckResponse
	if err := json.Unmarshal(answer, &ack); err != nil {
		return 0, err
	}
	if ack.Error != nil {
		return 0, ack.Error
	}
	if ack.PubAck == nil {
		return 0, fmt.Errorf("%w: unexpected response %q", jsapi.ErrRefused, jsapi.Shortened(answer))
	}
	return ack.Sequence, nil
}

// checkExisting reads the record of a key that appears to be taken. The server uses one error code for all storage
// failures.
func (j *Journal) checkExisting(ctx context.Context, key string, data []byte, refused error) (uint64, error) {
	existing, found, err := j.recordOf(ctx, key)
	switch {
	case err != nil:
		return 0, err
	case !found:
		return 0, classifyRejection(refused)
	case !bytes.Equal(existing.Data, data):
		return 0, &takenError{existing}
	}
	return existing.Seq, nil
}

// appended checks whether an earlier attempt stored the rejected record.
func (j *Journal) appended(ctx context.Context, after uint64, key string, data []byte, refused error) (uint64, error) {
	existing, found, err := j.recordOf(ctx, key)
	switch {
	case err != nil:
		return 0, err
	case found && existing.Seq == after+1 && bytes.Equal(existing.Data, data):
		return existing.Seq, nil
	case jsapi.HasCode(refused, jsapi.CodeWrongLast):
		var apiErr *server.ApiError
		errors.As(refused, &apiErr)
		return 0, jsapi.Refusal(j.stream, offsetOf(after+1), apiErr)
	case found:
		return 0, &takenError{existing}
	}
	return 0, classifyRejection(refused)
}

// classifyRejection handles a rejection for a key without a record. A cluster's leader counts proposals that are not
// stored yet, so the record will appear shortly.
func classifyRejection(refused error) error {
	if strings.Contains(refused.Error(), server.ErrMaxMsgsPerSubject.Error()) {
		return fmt.Errorf("%w: %w", jsapi.ErrNotYet, refused)
	}
	return refused
}

// explained adds the storage failure, if any, to a temporary error.
func (j *Journal) explained(err error) error {
	if err != nil && jsapi.Temporary(err) {
		if why := j.home.Failing(); why != nil {
			return fmt.Errorf("%w (%w)", why, err)
		}
	}
	return err
}

// flushed syncs an acknowledged record to disk if Config.Flush is set.
func (j *Journal) flushed(seq uint64) error {
	if j.Flush == nil {
		return nil
	}
	if err := j.Flush.To(seq); err != nil {
		return j.notFlushed("write", err)
	}
	return nil
}

func (j *Journal) notFlushed(what string, err error) error {
	return fmt.Errorf("%s: %w: %w", what, ErrNotFlushed, err)
}
