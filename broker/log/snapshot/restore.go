package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/archive"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
)

// Restore creates a stream with its consumers and the given messages, which must be in ascending order. Restore the
// sources of a stream before the stream itself.
//
// A log is restored without its age limit, which the node sets when it opens the log. Streams and consumers in
// memory are restored to files.
func (a *Archives) Restore(ctx context.Context, s saved.Stream, messages iter.Seq2[*entry.Entry, error]) error {
	if err := a.restore(ctx, s, messages); err != nil {
		return fmt.Errorf("restore stream %s: %w", s.String(), err)
	}
	return nil
}

func (a *Archives) restore(ctx context.Context, s saved.Stream, messages iter.Seq2[*entry.Entry, error]) error {
	if !a.hasTeam(s.Team) {
		return errors.New("its team is not in the users file")
	}
	cfg, err := a.config(s)
	if err != nil {
		return err
	}
	if a.isPart(s.Team, s.Name) {
		return a.restorePart(ctx, s, cfg, messages)
	}
	// JetStream keeps messages and consumers that exceed a lowered limit, but does not restore them.
	lenient := cfg
	lenient.MaxMsgSize = jsapi.Unlimited
	lenient.MaxConsumers = jsapi.Unlimited
	lenient.Sealed = false
	var markers []geo.Offset
	if len(s.Sources) > 0 {
		lenient.MaxMsgs = jsapi.Unlimited
		lenient.MaxBytes = jsapi.Unlimited
		lenient.DenyDelete = false
		messages = withSourceMarkers(s, messages, &markers)
	}
	if err := a.load(ctx, s, lenient, messages); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	for _, o := range markers {
		if err := a.removeMarker(ctx, s, o); err != nil {
			return err
		}
	}
	if reflect.DeepEqual(lenient, cfg) {
		return nil
	}
	return jsapi.Retry(ctx, func() error { return a.api(s.Team).UpdateStream(ctx, cfg) })
}

// Remove deletes a client's stream, if it exists.
func (a *Archives) Remove(ctx context.Context, s saved.Stream) error {
	if !a.hasTeam(s.Team) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	err := jsapi.Retry(ctx, func() error { return a.api(s.Team).Call(ctx, "STREAM.DELETE."+s.Name, nil, nil) })
	if err != nil && !jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return fmt.Errorf("remove stream %s: %w", s.String(), err)
	}
	return nil
}

func (a *Archives) hasTeam(team string) bool { return team == "" || slices.Contains(a.Teams(), team) }

// load passes a stream to the server as an archive.
func (a *Archives) load(ctx context.Context, s saved.Stream, cfg server.StreamConfig, messages iter.Seq2[*entry.Entry, error]) (err error) {
	out, in := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(in, s, messages)
		in.CloseWithError(err)
		written <- err
	}()
	stop := context.AfterFunc(ctx, func() { out.CloseWithError(context.Cause(ctx)) })
	defer stop()
	if a.API.Standalone {
		err = a.restoreLocal(s, cfg, out)
	} else {
		err = a.send(ctx, s, cfg, out)
	}
	out.CloseWithError(io.ErrClosedPipe)
	// If the archive could not be written, the server's error is only a consequence.
	if failed := <-written; failed != nil && err != nil && ctx.Err() == nil && !errors.Is(failed, io.ErrClosedPipe) {
		return failed
	}
	return err
}

// restoreLocal restores a stream on the in-process server.
func (a *Archives) restoreLocal(s saved.Stream, cfg server.StreamConfig, from io.Reader) error {
	to, err := a.Server().LookupAccount(account(s.Team))
	if err != nil {
		return err
	}
	_, err = to.RestoreStreamV2(&cfg, from)
	return err
}

// config adapts a saved configuration to this deployment.
func (a *Archives) config(s saved.Stream) (cfg server.StreamConfig, err error) {
	if err := json.Unmarshal(s.Config, &cfg); err != nil {
		return cfg, fmt.Errorf("its configuration: %w", err)
	}
	cfg.Placement = nil
	if a.API.Standalone {
		cfg.Replicas = 1
	}
	cfg.Storage = server.FileStorage
	_, isLog := s.Log()
	if !isLog {
		_, isLog = s.View()
	}
	if isLog {
		cfg.MaxAge = 0
	}
	switch {
	case s.Role == "", s.Role == saved.Journal, s.Role == saved.Seals:
	case !isLog:
		return cfg, fmt.Errorf("it has the unknown role %q: restore it with the release that made the backup", s.Role)
	case s.Role != saved.Replica:
		cfg = logdef.Fence(cfg)
	}
	return cfg, nil
}

// write encodes the stream in the server's archive format.
func write(to io.Writer, s saved.Stream, messages iter.Seq2[*entry.Entry, error]) error {
	packed := s2.NewWriter(to, s2.WriterUncompressed(), s2.WriterConcurrency(1))
	out := archive.NewWriter(packed)
	text, err := json.Marshal(stateOf(s))
	if err == nil {
		err = put(out, archive.Header{Name: "state.json", Timestamp: time.Now().UnixNano()}, nil, text)
	}
	for _, consumer := range s.Consumers {
		if err == nil {
			err = putConsumer(out, consumer, s.Last)
		}
	}
	if err != nil {
		return err
	}
	for m, err := range messages {
		if err == nil {
			err = put(out, archive.Header{Name: string(m.Subject), Timestamp: m.Time, Sequence: uint64(m.Offset)}, m.Header, m.Body)
		}
		if err != nil {
			return err
		}
	}
	if err := out.WriteHeader(&archive.Header{}); err != nil { // end of archive
		return err
	}
	return packed.Close()
}

func stateOf(s saved.Stream) server.StreamState {
	return server.StreamState{Msgs: s.Messages, Bytes: s.Bytes, FirstSeq: uint64(s.First), LastSeq: uint64(s.Last), Consumers: len(s.Consumers)}
}

func put(out *archive.Writer, h archive.Header, header, body []byte) error {
	h.HeaderSize, h.PayloadSize = int64(len(header)), int64(len(body))
	err := out.WriteHeader(&h)
	if err == nil {
		_, err = out.Write(header)
	}
	if err == nil {
		_, err = out.Write(body)
	}
	return err
}

// restoredConsumer decodes a consumer, clamping its state to last because it may have advanced during the backup.
func restoredConsumer(text []byte, last geo.Offset) (server.SnapshotConsumerState, error) {
	c, err := consumerOf(text)
	if err != nil {
		return c, err
	}
	c.Delivered.Stream, c.AckFloor.Stream = min(c.Delivered.Stream, uint64(last)), min(c.AckFloor.Stream, uint64(last))
	maps.DeleteFunc(c.Pending, func(number uint64, _ *server.Pending) bool { return number > uint64(last) })
	maps.DeleteFunc(c.Redelivered, func(number, _ uint64) bool { return number > uint64(last) })
	c.ConsumerConfig.Replicas = 0 // inherit from the stream
	c.MemoryStorage = false
	return c, nil
}

func putConsumer(out *archive.Writer, text []byte, last geo.Offset) error {
	c, err := restoredConsumer(text, last)
	if err != nil {
		return err
	}
	if text, err = json.Marshal(c); err != nil {
		return err
	}
	return put(out, archive.Header{Name: "consumers/" + nameOf(c), Timestamp: time.Now().UnixNano()}, nil, text)
}

func consumerOf(text []byte) (c server.SnapshotConsumerState, err error) {
	if err = json.Unmarshal(text, &c); err != nil || c.ConsumerConfig == nil || c.ConsumerState == nil {
		err = fmt.Errorf("decode a consumer: %w", cmp.Or(err, errors.New("configuration or state is missing")))
	}
	return c, err
}

func nameOf(c server.SnapshotConsumerState) string { return cmp.Or(c.Name, c.Durable) }

// Keys of a stream's metadata that a restore rewrites to suspend a migration.
const (
	MigrationKey      = logdef.MigrationKey
	MigrationFenceKey = logdef.MigrationFenceKey
)
