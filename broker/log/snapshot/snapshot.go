// Package snapshot exports a broker's logs and streams for a backup, and restores them into another broker.
//
//	all, err := a.Streams(ctx) // the streams on this broker
//	stream, err := a.Stream(ctx, "", "ORDERS@us-east")
//	err = a.Messages(ctx, "", "ORDERS@us-east", stream.Range(), each)
//	err = other.Restore(ctx, stream, messages)
//
// # Guarantees
//
// Messages keep their sequences, timestamps and bytes, and consumers keep their positions. A log's subjects may depend on
// the deployment's secret, so they are omitted, and derived again when it is opened. An origin is restored fenced, so that
// recovery runs before producers write to it.
//
// Logs, seals and journals appear as the streams in which earlier releases stored them, and cursors as
// JetStream consumers. Damage in a log or view appears as a gap without a recorded reason, which a check of the backup reports.
// Elsewhere a gap needs no reason, so damage makes the export fail.
//
// # Concurrency and failure
//
// Streams may be written during an export; messages after the requested range are omitted. For a clustered stream, the
// server reads its local copy once that has reached the leader's position at the time of the request. A partly restored
// stream must be removed together with its directory.
package snapshot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access/tenants"
	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/sys"
)

// ErrNoStream is returned for a stream that this server does not store.
var ErrNoStream = errors.New("stream not found on this broker")

const (
	// catchUpInterval is how often a lagging copy of a clustered stream is polled.
	catchUpInterval = 20 * time.Millisecond
	// catchUpTimeout limits the wait for that copy.
	catchUpTimeout = 10 * time.Second
)

// Archives exports and restores the streams of one server.
type Archives struct {
	API    *jsapi.Client
	Server func() *server.Server // returns the running server
	Teams  func() []string
	// Connect opens a connection as the internal user that is named after a team's account.
	Connect func(user string) (*nats.Conn, error)
	// Cursors returns the cursors of a log.
	Cursors func(ctx context.Context, stream string) ([]server.SnapshotConsumerState, error)
	// Store has geomq's own streams.
	Store *logstore.Store
}

func account(team string) string {
	if team == "" {
		return datadir.AppAccount
	}
	return tenants.Account(team)
}

func (a *Archives) api(team string) *jsapi.Client {
	if team == "" {
		return a.API
	}
	return a.API.In(account(team))
}

// store returns a stream's store and the info that the store reports.
func (a *Archives) store(team, name string) (server.StreamStore, *server.StreamInfo, error) {
	store, err := a.api(team).LocalStore(name)
	if errors.Is(err, private.ErrUnsupported) {
		return nil, nil, fmt.Errorf("read stream %s: %w", name, err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %s", ErrNoStream, name)
	}
	return store, infoOf(store), nil
}

// Streams lists the streams on this server, without Gaps and Consumers. It omits buckets that mirror a log, which
// nodes recreate.
func (a *Archives) Streams(ctx context.Context) (all []saved.Stream, err error) {
	for _, team := range append([]string{""}, a.Teams()...) {
		names, err := a.api(team).Names(ctx)
		if err != nil {
			return nil, fmt.Errorf("list the streams: %w", err)
		}
		if team == "" {
			names = append(names, a.Store.Exports()...)
		}
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			s, err := a.summary(ctx, team, name)
			if errors.Is(err, ErrNoStream) || errors.Is(err, errBucketMirror) {
				continue
			}
			if err != nil {
				return nil, err
			}
			all = append(all, s)
		}
	}
	return all, nil
}

var errBucketMirror = errors.New("the stream only mirrors a log")

func (a *Archives) summary(ctx context.Context, team, name string) (s saved.Stream, err error) {
	if a.isPart(team, name) {
		return a.summarizePart(ctx, name)
	}
	_, local, err := a.store(team, name)
	if err != nil {
		return s, err
	}
	info, err := a.api(team).StreamInfo(ctx, name)
	switch {
	case jsapi.HasCode(err, jsapi.CodeStreamNotFound):
		return s, fmt.Errorf("%w: %s", ErrNoStream, name)
	case err != nil:
		return s, fmt.Errorf("get info of stream %s: %w", name, err)
	case info.Config.Metadata[jsapi.MetaBucket] != "":
		return s, errBucketMirror
	}
	cfg := info.Config
	s = saved.Stream{
		Team: team, Name: name, Role: saved.Role(cfg.Metadata[jsapi.MetaRole]), Created: info.Created,
		First: geo.Offset(local.State.FirstSeq), Last: geo.Offset(info.State.LastSeq), Messages: info.State.Msgs, Bytes: info.State.Bytes,
	}
	if s.Messages == 0 {
		s.First = s.Last + 1
	}
	s.Config, err = json.Marshal(cfg)
	return s, err
}

// Stream returns the full current description of a stream.
func (a *Archives) Stream(ctx context.Context, team, name string) (saved.Stream, error) {
	if a.isPart(team, name) {
		return a.describePart(ctx, name)
	}
	store, _, err := a.store(team, name)
	if err != nil {
		return saved.Stream{}, err
	}
	sources := sourcePositions(store) // first: a position beyond the saved messages would skip some after a restore
	s, err := a.summary(ctx, team, name)
	if err != nil {
		return s, err
	}
	s.Sources = sources
	if store, err = a.awaitOffset(ctx, team, name, s.Last); err != nil {
		return s, err
	}
	stored, gaps, err := jsapi.StoredOffsets(store)
	if err != nil {
		return s, fmt.Errorf("read stream %s: %w", name, err)
	}
	s.First = min(stored.First, s.Last+1)
	s.Gaps = gaps.Intersect(s.Range())
	s.Consumers, err = a.consumers(ctx, store, team, name)
	return s, err
}

// awaitOffset waits until the local copy has reached through.
func (a *Archives) awaitOffset(ctx context.Context, team, name string, through geo.Offset) (server.StreamStore, error) {
	for began := time.Now(); ; {
		store, info, err := a.store(team, name)
		if err != nil || geo.Offset(info.State.LastSeq) >= through {
			return store, err
		}
		if time.Since(began) > catchUpTimeout {
			return nil, fmt.Errorf("this broker's copy of %s ends at %d, but the leader's ends at %d", name, info.State.LastSeq, through)
		}
		if !sys.Sleep(ctx, catchUpInterval) {
			return nil, context.Cause(ctx)
		}
	}
}

// Messages calls each for the stream's messages in r. A message is valid only during the call.
func (a *Archives) Messages(ctx context.Context, team, name string, r geo.Range, each func(*entry.Entry) error) error {
	if a.isPart(team, name) {
		return noPart(name, a.Store.Export(ctx, name, r, each))
	}
	store, err := a.awaitOffset(ctx, team, name, r.Last)
	if err != nil {
		return err
	}
	return scan(ctx, store, name, r, each)
}

// consumers returns the consumers that outlive their clients.
func (a *Archives) consumers(ctx context.Context, store server.StreamStore, team, name string) (all []json.RawMessage, err error) {
	localStates := a.localStates
	if !a.API.Standalone {
		localStates = a.reportedStates
	}
	found, err := localStates(ctx, store, team, name)
	if err != nil {
		return nil, fmt.Errorf("read the consumers of %s: %w", name, err)
	}
	return encodeConsumers(found)
}

func encodeConsumers(found []server.SnapshotConsumerState) (all []json.RawMessage, _ error) {
	for _, c := range found {
		if c.Durable == "" && c.InactiveThreshold > 0 {
			continue
		}
		text, err := json.Marshal(c)
		if err != nil {
			return nil, err
		}
		all = append(all, text)
	}
	return all, nil
}

// localStates returns the exact consumer states on a standalone server.
func (a *Archives) localStates(_ context.Context, store server.StreamStore, _, _ string) (all []server.SnapshotConsumerState, err error) {
	for c := range store.Consumers() {
		state, err := c.State()
		if err != nil {
			return nil, err
		}
		all = append(all, server.SnapshotConsumerState{ConsumerConfig: c.GetConfig(), ConsumerState: state})
	}
	return all, nil
}

// reportedStates returns the states that the consumers' leaders report. Messages acknowledged after the first
// unacknowledged one will be redelivered.
func (a *Archives) reportedStates(ctx context.Context, _ server.StreamStore, team, name string) (all []server.SnapshotConsumerState, err error) {
	for offset := 0; ; {
		var page server.JSApiConsumerListResponse
		if err := a.api(team).Read(ctx, "CONSUMER.LIST."+name, map[string]int{"offset": offset}, &page); err != nil {
			return nil, err
		}
		if len(page.Missing) > 0 {
			return nil, fmt.Errorf("no broker answers for %s; retry when geomq status shows all brokers up", strings.Join(page.Missing, ", "))
		}
		for _, info := range page.Consumers {
			pair := func(p server.SequenceInfo) server.SequencePair {
				return server.SequencePair{Consumer: p.Consumer, Stream: p.Stream}
			}
			state := &server.ConsumerState{Delivered: pair(info.Delivered), AckFloor: pair(info.AckFloor)}
			if info.NumAckPending > 0 {
				state.Delivered = state.AckFloor
			}
			all = append(all, server.SnapshotConsumerState{ConsumerConfig: info.Config, ConsumerState: state})
		}
		offset += len(page.Consumers)
		if len(page.Consumers) == 0 || jsapi.IsLast(page.ApiPaged) {
			return all, nil
		}
	}
}
