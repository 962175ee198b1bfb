package storage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// SealStreams manages the streams in which a broker's region stores seals. It is safe for concurrent use.
type SealStreams struct {
	API *jsapi.Client
	// Token returns the secret part of a stream's ingest subject.
	Token func(stream string) string
	// Brokers is the size of the cluster.
	Brokers  int
	Versions Versions

	// writing is held for a log while a seal is added or dropped, and while a migration completes.
	writing jsapi.Locks
	// These have the logs whose seals this broker is moving to or from the shared stream. Dropping seals cancels the move,
	// which could otherwise bring them back.
	movingIn, movingOut sync.Map
	// names has the sorted names of all streams, as of the last round of the migration. It is nil if they are unknown.
	names atomic.Pointer[[]string]
}

// Versions reports which releases a cluster's brokers run. While a broker has not reported, both results can be false.
type Versions interface {
	// Upgraded reports whether no broker needs the formats of 0.4.0.
	Upgraded() bool
	// Outdated reports whether a broker runs 0.4.0 or earlier, or is about to.
	Outdated() bool
}

// SealsExpected reports whether a stream for the log's seals should exist. A standalone broker creates it with the first
// seal, because most logs are small, and checks the disk for it.
func SealsExpected(api *jsapi.Client, id geo.CommitLog) bool {
	if !api.Standalone {
		return true
	}
	_, err := os.Stat(datadir.Stream(api.Data, SealStream(id)))
	return !errors.Is(err, fs.ErrNotExist)
}

func (s *SealStreams) dedicated(id geo.CommitLog) sealStore {
	stream := SealStream(id)
	return sealStore{s.API, stream, sealPrefix + s.Token(stream) + ".", sealPrefix}
}

func (s *SealStreams) shared(id geo.CommitLog) sealStore {
	log := id.Stream() + "."
	return sealStore{s.API, jsapi.SharedSeals, sealPrefix + s.Token(jsapi.SharedSeals) + "." + log, sealPrefix + log}
}

// locate returns a log's dedicated store if its stream exists, and otherwise the shared one. Unless verify is set, it sends
// no request for a stream that is known to be absent.
func (s *SealStreams) locate(ctx context.Context, id geo.CommitLog, verify bool) (sealStore, error) {
	if s.API.Standalone {
		return s.dedicated(id), nil
	}
	if !verify && s.absent(SealStream(id)) {
		return s.shared(id), nil
	}
	_, err := s.API.Current(ctx, SealStream(id))
	switch {
	case !jsapi.HasCode(err, jsapi.CodeStreamNotFound):
		return s.dedicated(id), err
	case s.API.Assigned(SealStream(id)): // it is being created or deleted
		return s.dedicated(id), jsapi.ErrNotYet
	}
	return s.shared(id), nil
}

// absent reports whether the dedicated stream of a replicated log was not in the last listing, and nobody creates it.
func (s *SealStreams) absent(stream string) bool {
	names := s.names.Load()
	if names == nil || s.Versions.Outdated() || s.API.Assigned(stream) {
		return false
	}
	_, listed := slices.BinarySearch(*names, stream)
	return !listed
}

// Open creates or updates the stream for the seals of a log that has the given copies and placement.
func (s *SealStreams) Open(ctx context.Context, id geo.CommitLog, copies int, at *server.Placement) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	return jsapi.Retry(ctx, func() error { return s.open(ctx, id, copies, at) })
}

func (s *SealStreams) open(ctx context.Context, id geo.CommitLog, copies int, at *server.Placement) error {
	if copies > 1 && s.Versions.Upgraded() && s.absent(SealStream(id)) {
		return s.openShared(ctx)
	}
	want := s.dedicatedConfig(id, copies)
	want.Placement = at
	info, err := s.API.Seen(ctx, want.Name)
	if err == nil {
		return s.update(ctx, &info.Config, &want)
	}
	if !jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return err
	}
	shares, err := s.shares(ctx, id, copies)
	switch {
	case err != nil:
		return err
	case shares:
		return s.openShared(ctx)
	}
	return s.create(ctx, want)
}

// shares reports whether a log that has no dedicated stream should use the shared one.
func (s *SealStreams) shares(ctx context.Context, id geo.CommitLog, copies int) (bool, error) {
	if s.API.Standalone {
		return false, nil
	}
	newest, err := s.shared(id).newest(ctx)
	switch {
	case jsapi.HasCode(err, jsapi.CodeStreamNotFound): // it cannot be created before all brokers have been seen
		return copies > 1 && s.Versions.Upgraded(), nil
	case newest != nil: // only the log's leader moves seals
		return true, nil
	}
	return copies > 1 && !s.Versions.Outdated(), err
}

func (s *SealStreams) openShared(ctx context.Context) error {
	ingest := sealPrefix + s.Token(jsapi.SharedSeals) + "."
	want := sealStreamConfig(jsapi.SharedSeals, ingest+">", sealPrefix+">", jsapi.StateReplicas(s.Brokers))
	info, err := s.API.Seen(ctx, want.Name)
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return s.create(ctx, want)
	}
	if err != nil {
		return err
	}
	// While brokers are being added, those that have not restarted yet would shrink the stream again. See resizeShared.
	want.Replicas = info.Config.Replicas
	return s.update(ctx, &info.Config, &want)
}

func (s *SealStreams) dedicatedConfig(id geo.CommitLog, copies int) server.StreamConfig {
	store := s.dedicated(id)
	return sealStreamConfig(store.stream, store.ingest+"*", sealPrefix+"{{wildcard(1)}}", copies)
}

func sealStreamConfig(name, ingest, stored string, copies int) server.StreamConfig {
	return server.StreamConfig{
		Name: name, Subjects: []string{ingest},
		SubjectTransform: &server.SubjectTransformConfig{Source: ingest, Destination: stored},
		Storage:          server.FileStorage, Replicas: max(copies, 1), Retention: server.LimitsPolicy,
		Discard: server.DiscardNew, DiscardNewPer: true, MaxMsgsPer: 1,
		MaxMsgs: jsapi.Unlimited, MaxBytes: jsapi.Unlimited, MaxConsumers: jsapi.Unlimited, MaxMsgSize: jsapi.Unlimited,
		Duplicates: jsapi.MinDuplicateWindow, AllowDirect: true,
		Metadata: map[string]string{jsapi.MetaRole: "seals", jsapi.MetaVersion: jsapi.FormVersion},
	}
}

func (s *SealStreams) create(ctx context.Context, want server.StreamConfig) error {
	if err := s.API.Create(ctx, want); err != nil {
		return err
	}
	return s.API.SyncConfiguration(want.Name)
}

// update applies the wanted number of copies, and the wanted subjects, which change with the secret.
func (s *SealStreams) update(ctx context.Context, have, want *server.StreamConfig) error {
	replicas := s.API.FeasibleReplicas(have.Replicas, want.Replicas)
	if have.Replicas == replicas && slices.Equal(have.Subjects, want.Subjects) {
		return nil
	}
	next := *have
	next.Subjects = want.Subjects
	next.SubjectTransform = want.SubjectTransform
	next.Replicas = replicas
	if err := s.API.UpdateStream(ctx, next); err != nil {
		return err
	}
	return s.API.SyncConfiguration(next.Name)
}

// ClearShared removes a log's seals from the shared stream, if there is one.
func (s *SealStreams) ClearShared(ctx context.Context, id geo.CommitLog) error {
	if s.API.Standalone {
		return nil
	}
	return jsapi.IgnoreNoStream(jsapi.Retry(ctx, func() error { return s.shared(id).clear(ctx) }))
}
