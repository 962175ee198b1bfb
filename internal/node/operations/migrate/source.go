package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// requestTimeout limits a request to the source server.
	requestTimeout = 5 * time.Second
	// probeInterval separates probes of the stream's end.
	probeInterval = 5 * time.Millisecond
	// impossibleSeq is an expected sequence that no stream reaches.
	impossibleSeq = 1 << 62
	// probeSize is the max_msg_size that a stream needs to accept the header of a probe.
	probeSize = 64
	// errCodeSealed is JetStream's error for a write to a sealed stream.
	errCodeSealed jetstream.ErrorCode = 10109
)

// errRecreated reports that the stream is not the one with which the migration started.
var errRecreated = errors.New("the stream was recreated after the migration started, so the log holds messages of the previous one. Migrate the new stream into another log")

// source is a stream on another server. Its connection does not reconnect.
type source struct {
	nc     *nats.Conn
	js     jetstream.JetStream
	stream string
}

// dial connects to one of the servers in from.
func dial(from, stream string, access *api.Access) (*source, error) {
	options := []nats.Option{nats.Name("geomq log take"), nats.Timeout(requestTimeout), nats.NoReconnect(), nats.IgnoreDiscoveredServers()}
	more, err := optionsOf(access)
	if err != nil {
		return nil, err
	}
	nc, err := nats.Connect(from, append(options, more...)...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(requestTimeout))
	if err != nil {
		nc.Close()
		return nil, err
	}
	return &source{nc: nc, js: js, stream: stream}, nil
}

func (s *source) close() { s.nc.Close() }

func (s *source) info(ctx context.Context) (*jetstream.StreamInfo, error) {
	stream, err := s.js.Stream(ctx, s.stream)
	if err != nil {
		return nil, fmt.Errorf("stream %s: %w", s.stream, err)
	}
	return stream.CachedInfo(), nil
}

// parked returns the placeholder subject of a stream after the cut-over.
func (s *source) parked() string { return "TAKEN_OVER." + s.stream }

// settings returns the stream's configuration with all its fields, including those of newer servers.
func (s *source) settings(ctx context.Context) (map[string]json.RawMessage, error) {
	var info struct {
		Config map[string]json.RawMessage `json:"config"`
	}
	err := s.call(ctx, "STREAM.INFO."+s.stream, nil, &info)
	return info.Config, err
}

// setSubjects replaces the stream's subjects, and leaves the rest of its configuration as it is.
func (s *source) setSubjects(ctx context.Context, subjects []string) error {
	config, err := s.settings(ctx)
	if err != nil {
		return err
	}
	now, err := json.Marshal(subjects)
	if err != nil || string(config["subjects"]) == string(now) {
		return err
	}
	config["subjects"] = now
	return s.call(ctx, "STREAM.UPDATE."+s.stream, config, nil)
}

func (s *source) call(ctx context.Context, endpoint string, request, answer any) error {
	return call(ctx, s.nc, endpoint, request, answer)
}

// release removes the stream's subjects so that it receives no more messages. It returns the last sequence, including
// all messages that the server had accepted.
func (s *source) release(ctx context.Context) (end geo.Offset, err error) {
	if err := s.setSubjects(ctx, []string{s.parked()}); err != nil {
		return 0, fmt.Errorf("remove the subjects of stream %s: %w", s.stream, err)
	}
	for before, probed := geo.Offset(0), false; ; probed = true {
		end, err = s.probe(ctx)
		sealed := refused(err, errCodeSealed)
		if err != nil && !sealed {
			return 0, fmt.Errorf("find the end of stream %s: %w", s.stream, err)
		}
		info, err := s.info(ctx)
		if err != nil {
			return 0, err
		}
		if sealed { // it accepts no messages, so its state is final
			return geo.Offset(info.State.LastSeq), nil
		}
		if probed && end == before && uint64(end) == info.State.LastSeq {
			return end, nil
		}
		before = end
		if !sys.Sleep(ctx, probeInterval) {
			return 0, context.Cause(ctx)
		}
	}
}

// probe publishes a message that must be rejected. The rejection is ordered after all messages in flight, and contains
// the stream's last sequence.
func (s *source) probe(ctx context.Context) (geo.Offset, error) {
	_, err := s.js.Publish(ctx, s.parked(), nil, jetstream.WithExpectLastSequence(impossibleSeq), jetstream.WithRetryAttempts(0))
	var refusal *jetstream.APIError
	if err == nil {
		return 0, errors.New("a message with an impossible expected sequence was accepted")
	}
	if !errors.As(err, &refusal) || refusal.ErrorCode != jetstream.JSErrCodeStreamWrongLastSequence {
		return 0, fmt.Errorf("unexpected reply to the probe of the stream's end: %w", err)
	}
	_, number, _ := strings.Cut(refusal.Description, ": ")
	end, err := strconv.ParseUint(number, 10, 64)
	return geo.Offset(end), err
}

// verifyTail checks that the log's last entry equals the stream's message at that offset, if both exist.
func (s *source) verifyTail(ctx context.Context, held logs.Stored, last geo.Offset) error {
	stream, err := s.js.Stream(ctx, s.stream)
	if err != nil {
		return err
	}
	if state := stream.CachedInfo().State; state.LastSeq < uint64(last) {
		return fmt.Errorf("%w: it ends at %d, the log at %d", errAhead, state.LastSeq, last)
	}
	ours, err := held.Entry(ctx, last)
	if err != nil { // a hole
		return nil
	}
	theirs, err := s.entry(ctx, last)
	if refused(err, jetstream.JSErrCodeMessageNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	var hasher entry.Hasher
	if hasher.Entry(&ours) != hasher.Entry(&theirs) {
		return fmt.Errorf("%w: offset %d", errDiverged, last)
	}
	return nil
}

// entry returns the stream's message at an offset. The client's GetMsg would use a direct get where allowed, which adds
// headers.
func (s *source) entry(ctx context.Context, at geo.Offset) (entry.Entry, error) {
	var answer struct {
		Message struct {
			Subject string    `json:"subject"`
			Header  []byte    `json:"hdrs"`
			Data    []byte    `json:"data"`
			Time    time.Time `json:"time"`
		} `json:"message"`
	}
	err := s.call(ctx, "STREAM.MSG.GET."+s.stream, map[string]any{"seq": at}, &answer)
	m := answer.Message
	var header nats.Header
	if err == nil && len(m.Header) > 0 {
		header, err = nats.DecodeHeadersMsg(m.Header)
	}
	return entry.Entry{Offset: at, Time: m.Time.UnixNano(), Subject: []byte(m.Subject), Header: headerBlock(header), Body: m.Data}, err
}

// holds reports whether the stream has a message at or after an offset. It asks the leader, because a consumer may lag.
func (s *source) holds(ctx context.Context, from geo.Offset) (bool, error) {
	request := map[string]any{"seq": from, "next_by_subj": ">"}
	err := s.call(ctx, "STREAM.MSG.GET."+s.stream, request, nil)
	if refused(err, jetstream.JSErrCodeMessageNotFound) {
		return false, nil
	}
	return err == nil, err
}

// durables returns the stream's durable consumers.
func (s *source) durables(ctx context.Context) (all []*jetstream.ConsumerInfo, err error) {
	stream, err := s.js.Stream(ctx, s.stream)
	if err != nil {
		return nil, err
	}
	list := stream.ListConsumers(ctx)
	for info := range list.Info() {
		if info.Config.Durable != "" {
			all = append(all, info)
		}
	}
	if err := list.Err(); err != nil {
		return nil, fmt.Errorf("list the consumers of stream %s: %w", s.stream, err)
	}
	return all, nil
}
