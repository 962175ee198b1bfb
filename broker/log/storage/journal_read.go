package storage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/jsapi"
)

// idleTimeout is how long Each waits for the next record before it rechecks the journal's end.
const idleTimeout = time.Second

// Last returns the sequence of the last record written, even if it was deleted, or 0.
func (j *Journal) Last(ctx context.Context) (uint64, error) {
	info, err := j.home.API.StreamInfo(ctx, j.stream)
	if err != nil {
		return 0, j.failed("get the last sequence of", err)
	}
	return info.State.LastSeq, nil
}

// RecordOf returns a key's record and whether it exists. It sees every completed Put.
func (j *Journal) RecordOf(ctx context.Context, key string) (Record, bool, error) {
	record, exists, err := j.recordOf(ctx, key)
	if err != nil {
		return Record{}, false, j.failed(fmt.Sprintf("read %.100q in", key), err)
	}
	return record, exists, nil
}

func (j *Journal) recordOf(ctx context.Context, key string) (Record, bool, error) {
	token, err := keyToken(key)
	if err != nil {
		return Record{}, false, err
	}
	return j.stored(ctx, server.JSApiMsgGetRequest{LastFor: journalPrefix + token})
}

// stored reads from the leader, which has every record.
func (j *Journal) stored(ctx context.Context, request server.JSApiMsgGetRequest) (Record, bool, error) {
	m, err := j.found(ctx, request)
	if jsapi.HasCode(err, jsapi.CodeNoMessage) {
		return Record{}, false, nil
	}
	if err != nil {
		return Record{}, false, err
	}
	record, err := RecordFrom(m.Sequence, m.Subject, m.Data, m.Time)
	return record, err == nil, err
}

func (j *Journal) found(ctx context.Context, request server.JSApiMsgGetRequest) (*server.StoredMsg, error) {
	if request.LastFor != "" {
		return j.home.API.NewestAt(ctx, j.stream, request.LastFor)
	}
	var response server.JSApiMsgGetResponse
	err := j.home.API.Read(ctx, "STREAM.MSG.GET."+j.stream, request, &response)
	return response.Message, err
}

func RecordFrom(seq uint64, subject string, data []byte, at time.Time) (Record, error) {
	token, ok := strings.CutPrefix(subject, journalPrefix)
	if !ok {
		return Record{}, fmt.Errorf("%w: record %d has the subject %.100q", ErrJournal, seq, subject)
	}
	key, err := tokenKey(token)
	if err != nil {
		return Record{}, fmt.Errorf("record %d: %w", seq, err)
	}
	return Record{Seq: seq, Key: key, Data: data, At: at}, nil
}

// Each calls each, in order, for the records starting at sequence from. It covers at least those written before the
// call. An error from each is returned unchanged. During an election it waits up to a minute.
func (j *Journal) Each(ctx context.Context, from uint64, each func(Record) error) error {
	var stopped error
	err := j.each(ctx, max(from, 1), func(r Record) error {
		stopped = each(r)
		return stopped
	})
	if err == nil || stopped != nil {
		return stopped
	}
	return j.failed(fmt.Sprintf("read from sequence %d in", from), err)
}

// each loops because the newest record may be deleted while it is awaited, and because the copy being read may lag
// behind the leader.
func (j *Journal) each(ctx context.Context, from uint64, each func(Record) error) error {
	for {
		newest, exists, err := j.newest(ctx)
		if err != nil || !exists || newest.Seq < from {
			return err
		}
		if newest.Seq == from {
			return each(newest)
		}
		if from, err = j.readRange(ctx, from, newest.Seq, each); err != nil || from > newest.Seq {
			return err
		}
	}
}

func (j *Journal) newest(ctx context.Context) (r Record, exists bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	err = jsapi.Retry(ctx, func() error {
		r, exists, err = j.stored(ctx, server.JSApiMsgGetRequest{LastFor: journalPrefix + "*"})
		return err
	})
	return r, exists, err
}

// readRange reads up to last with a consumer and returns the next sequence. It returns early after idleTimeout.
func (j *Journal) readRange(ctx context.Context, from, last uint64, each func(Record) error) (uint64, error) {
	js, err := jetstream.New(j.home.API.Conn)
	if err != nil {
		return from, err
	}
	consumer, err := js.OrderedConsumer(ctx, j.stream, jetstream.OrderedConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: from, InactiveThreshold: jsapi.ConsumerExpires,
	})
	if err != nil {
		return from, err
	}
	records, err := consumer.Messages(jetstream.PullExpiry(2 * idleTimeout))
	if err != nil {
		return from, err
	}
	defer func() {
		records.Stop()
		// Best effort: an abandoned consumer expires.
		_ = js.DeleteConsumer(ctx, j.stream, consumer.CachedInfo().Name)
	}()
	for from <= last {
		if from, err = next(ctx, records, from, each); err != nil {
			break
		}
	}
	if errors.Is(err, errIdle) && ctx.Err() == nil {
		err = nil
	}
	return from, err
}

// errIdle means that no record arrived within idleTimeout.
var errIdle = errors.New("no record arrived")

func next(ctx context.Context, records jetstream.MessagesContext, from uint64, each func(Record) error) (uint64, error) {
	waitCtx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	m, err := records.Next(jetstream.NextContext(waitCtx))
	if err != nil && waitCtx.Err() != nil {
		return from, fmt.Errorf("%w: %w", errIdle, err)
	}
	if err != nil {
		return from, err
	}
	meta, err := m.Metadata()
	if err != nil {
		return from, err
	}
	record, err := RecordFrom(meta.Sequence.Stream, m.Subject(), m.Data(), meta.Timestamp)
	if err != nil {
		return from, err
	}
	return record.Seq + 1, each(record)
}

// Delete removes a record, if it exists, and frees its key. With Config.Flush the removal is durable.
func (j *Journal) Delete(ctx context.Context, seq uint64) error {
	return j.DeleteAll(ctx, []uint64{seq})
}

// DeleteAll is like Delete, but removes many records in order and flushes once.
func (j *Journal) DeleteAll(ctx context.Context, seqs []uint64) error {
	for _, seq := range seqs {
		if err := j.remove(ctx, seq); err != nil {
			return j.failed(fmt.Sprintf("delete record %d of", seq), err)
		}
	}
	if j.Flush == nil {
		return nil
	}
	if err := j.Flush.All(); err != nil {
		return j.notFlushed("delete", err)
	}
	return nil
}

func (j *Journal) remove(ctx context.Context, seq uint64) error {
	err := j.home.API.Call(ctx, "STREAM.MSG.DELETE."+j.stream, server.JSApiMsgDeleteRequest{Seq: seq}, nil)
	if _, ok := errors.AsType[*server.ApiError](err); !ok {
		return err
	}
	// The server has several error codes for a missing message.
	if _, exists, lookErr := j.stored(ctx, server.JSApiMsgGetRequest{Seq: seq}); lookErr == nil && !exists {
		return nil
	}
	return err
}

func (j *Journal) failed(what string, err error) error {
	return fmt.Errorf("%s journal %s: %w", what, j.Name(), err)
}
