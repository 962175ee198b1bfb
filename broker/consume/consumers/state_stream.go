package consumers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/consume/cursors/statelog"
	"geomq/broker/log/storage"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

const (
	// recordPrefix, followed by a part's stream name, is the stored subject of its records.
	recordPrefix = "geomq.j."
	// minAppendTimeout is the timeout of a first attempt. A record that is sent to a failed leader is never answered.
	minAppendTimeout = 250 * time.Millisecond
)

// stateStream is the JetStream stream that holds the state logs of all parts of a region.
type stateStream struct {
	api    *jsapi.Client
	config server.StreamConfig
	ingest string      // the prefix of the subjects on which it receives records
	seen   atomic.Bool // it exists
}

func (s *stateStream) init(api *jsapi.Client, token string, brokers int) {
	s.api = api
	s.ingest = recordPrefix + token + "."
	s.config = server.StreamConfig{
		Name: jsapi.CursorsStream, Subjects: []string{s.ingest + "*"},
		SubjectTransform: &server.SubjectTransformConfig{Source: s.ingest + "*", Destination: recordPrefix + "{{wildcard(1)}}"},
		Storage:          server.FileStorage, Replicas: jsapi.StateReplicas(brokers), Duplicates: jsapi.MinDuplicateWindow,
		Metadata: map[string]string{jsapi.MetaRole: storage.JournalRole, jsapi.MetaVersion: jsapi.FormVersion},
	}
}

// prepare creates the stream, or updates it after a change of the secret or of the cluster's size.
func (s *stateStream) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	err := jsapi.Retry(ctx, func() error {
		_, err := storage.EnsureJournal(ctx, s.api, s.config)
		return err
	})
	if err != nil {
		return fmt.Errorf("open the stream %s: %w", s.config.Name, err)
	}
	s.seen.Store(true)
	return nil
}

// exists reports whether the stream is known to exist.
func (s *stateStream) exists() bool {
	_, err := s.api.LocalStore(jsapi.CursorsStream)
	return err == nil || s.seen.Load()
}

func (s *stateStream) of(id geo.CommitLog) *records {
	return &records{stream: s, ingest: s.ingest + id.Stream(), subject: recordPrefix + id.Stream(), timeout: minAppendTimeout}
}

// records implements cursors.StateLog for one part.
type records struct {
	stream          *stateStream
	ingest, subject string
	timeout         time.Duration // of the next Append
	unanswered      int           // consecutive calls of Append without responders
}

// prepareEvery is the number of attempts without responders after which the stream is checked. Usually it has an election.
const prepareEvery = 8

func (r *records) Append(ctx context.Context, after uint64, data []byte) (uint64, error) {
	attempt, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	header := nats.Header{server.JSExpectedLastSubjSeq: {strconv.FormatUint(after, 10)}, server.JSExpectedLastSubjSeqSubj: {r.subject}}
	reply, err := r.stream.api.Conn.RequestMsgWithContext(attempt, &nats.Msg{Subject: r.ingest, Header: header, Data: data})
	if errors.Is(err, nats.ErrNoResponders) {
		r.unanswered++
		if r.unanswered%prepareEvery == 0 {
			return 0, cmp.Or(r.stream.prepare(ctx), err)
		}
		return 0, err
	}
	if err != nil {
		r.timeout = min(2*r.timeout, time.Second)
		return 0, err
	}
	r.timeout = minAppendTimeout
	r.unanswered = 0
	sequence, err := storage.AckedSequence(reply.Data)
	if jsapi.HasCode(err, jsapi.CodeWrongLast) || jsapi.HasCode(err, uint16(server.JSStreamWrongLastSequenceConstantErr)) {
		return 0, statelog.ErrConflict
	}
	return sequence, err
}

func (r *records) Last(ctx context.Context) (statelog.Record, error) {
	return r.record(r.stream.api.NewestAt(ctx, jsapi.CursorsStream, r.subject))
}

func (r *records) Next(ctx context.Context, after uint64) (statelog.Record, error) {
	return r.record(r.stream.api.NextAt(ctx, jsapi.CursorsStream, r.subject, after+1))
}

func (r *records) record(m *server.StoredMsg, err error) (statelog.Record, error) {
	switch {
	case jsapi.HasCode(err, jsapi.CodeStreamNotFound):
		return statelog.Record{}, nil
	case err != nil && !jsapi.HasCode(err, jsapi.CodeNoMessage):
		return statelog.Record{}, err
	}
	r.stream.seen.Store(true)
	if m == nil {
		return statelog.Record{}, nil
	}
	return statelog.Record{Sequence: m.Sequence, Data: m.Data}, nil
}

// Trim removes the records before a sequence, or all if that is 0.
func (r *records) Trim(ctx context.Context, before uint64) error {
	if before == 1 { // the server takes that for 0
		return nil
	}
	request := server.JSApiStreamPurgeRequest{Subject: r.subject, Sequence: before}
	return r.stream.api.Call(ctx, "STREAM.PURGE."+jsapi.CursorsStream, request, nil)
}
