package storage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// SealStreams manages the streams in which a broker's region stores seals. It is safe for concurrent use.
type SealStreams struct {
	API *jsapi.Client
	// Token returns the secret part of a stream's ingest subject.
	Token func(stream string) string
	// Brokers is the size of the cluster.
	Brokers int
	// AllReported reports whether each broker of the cluster has been seen since this one started.
	AllReported func() bool

	// writing is held for a log while a seal is added or dropped, and by BlockWriters.
	writing jsapi.Locks
	// undropped has the logs that have dropped no seals since WatchDrops.
	undropped sync.Map
	// names has the sorted names of all streams, as of the last call of List. It is nil before the first.
	names atomic.Pointer[[]string]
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

func (s *SealStreams) dedicated(id geo.CommitLog) SealStore {
	stream := SealStream(id)
	return SealStore{s.API, stream, sealPrefix + s.Token(stream) + ".", sealPrefix}
}

func (s *SealStreams) shared(id geo.CommitLog) SealStore {
	log := id.Stream() + "."
	return SealStore{s.API, jsapi.SharedSeals, sealPrefix + s.Token(jsapi.SharedSeals) + "." + log, sealPrefix + log}
}

// Stores returns both places in which a log of a cluster can have seals. The dedicated stream is authoritative while it exists.
func (s *SealStreams) Stores(id geo.CommitLog) (dedicated, shared SealStore) {
	return s.dedicated(id), s.shared(id)
}

// BlockWriters keeps this broker from adding or dropping seals of a log until unblock is called.
func (s *SealStreams) BlockWriters(id geo.CommitLog) (unblock func()) {
	return s.writing.Lock(id.Stream())
}

// WatchDrops returns a function that reports whether this broker has since dropped seals of a log. A log can have one watch at a time.
func (s *SealStreams) WatchDrops(id geo.CommitLog) (dropped func() bool, stop func()) {
	s.undropped.Store(id, nil)
	dropped = func() bool {
		_, intact := s.undropped.Load(id)
		return !intact
	}
	return dropped, func() { s.undropped.Delete(id) }
}

// List returns the sorted names of all streams, which must not be modified.
func (s *SealStreams) List(ctx context.Context) ([]string, error) {
	names, err := s.API.Names(ctx)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	s.names.Store(&names)
	return names, nil
}

// locate returns a log's dedicated store if its stream exists, and otherwise the shared one. Unless verify is set, it sends
// no request for a stream that is known to be absent.
func (s *SealStreams) locate(ctx context.Context, id geo.CommitLog, verify bool) (SealStore, error) {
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
	if names == nil || s.API.Assigned(stream) {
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
	if copies > 1 && s.AllReported() && s.absent(SealStream(id)) {
		return s.OpenShared(ctx)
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
		return s.OpenShared(ctx)
	}
	return s.create(ctx, want)
}

// shares reports whether a log that has no dedicated stream should use the shared one.
func (s *SealStreams) shares(ctx context.Context, id geo.CommitLog, copies int) (bool, error) {
	if s.API.Standalone {
		return false, nil
	}
	newest, err := s.shared(id).Newest(ctx)
	switch {
	case jsapi.HasCode(err, jsapi.CodeStreamNotFound): // it cannot be created before all brokers have been seen
		return copies > 1 && s.AllReported(), nil
	case newest != nil: // only the log's leader moves seals
		return true, nil
	}
	return copies > 1, err
}

// OpenShared creates or updates the shared stream.
func (s *SealStreams) OpenShared(ctx context.Context) error {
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

// SealTransform is like JournalTransform, for a dedicated stream.
func SealTransform(token string) *server.SubjectTransformConfig {
	return &server.SubjectTransformConfig{Source: sealPrefix + token + ".*", Destination: sealPrefix + "{{wildcard(1)}}"}
}

func (s *SealStreams) dedicatedConfig(id geo.CommitLog, copies int) server.StreamConfig {
	name := SealStream(id)
	transform := SealTransform(s.Token(name))
	return sealStreamConfig(name, transform.Source, transform.Destination, copies)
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

// maintenanceInterval is the time between two rounds of Maintain, once one has succeeded with all brokers.
const maintenanceInterval = 30 * time.Second

// Maintain keeps a clustered broker's list of streams current, and adapts the shared stream to the size of the cluster, until ctx
// is cancelled. It reports lasting failures through ctx.
func (s *SealStreams) Maintain(ctx context.Context) {
	task := sys.Task{Name: "maintain the stream of seals"}
	for ctx.Err() == nil {
		complete := s.AllReported()
		_, err := s.List(ctx)
		if jsapi.Temporary(err) { // the status reports a cluster without a leader
			complete = false
			err = nil
		}
		if err == nil && complete {
			err = s.resizeShared(ctx)
		}
		task.Report(ctx, err)
		if err == nil && complete {
			sys.Sleep(ctx, maintenanceInterval)
		} else {
			sys.Tick(ctx, time.Second)
		}
	}
}

// resizeShared adapts the number of the shared stream's copies after brokers have been added or removed.
func (s *SealStreams) resizeShared(ctx context.Context) error {
	if !s.API.Leads(jsapi.SharedSeals) {
		return nil
	}
	info, err := s.API.Current(ctx, jsapi.SharedSeals)
	if err != nil {
		return err
	}
	want := info.Config
	want.Replicas = jsapi.StateReplicas(max(s.Brokers, len(s.API.Members())))
	return s.update(ctx, &info.Config, &want)
}

// ClearShared removes a log's seals from the shared stream, if there is one.
func (s *SealStreams) ClearShared(ctx context.Context, id geo.CommitLog) error {
	if s.API.Standalone {
		return nil
	}
	return jsapi.IgnoreNoStream(jsapi.Retry(ctx, func() error { return s.shared(id).clear(ctx) }))
}
