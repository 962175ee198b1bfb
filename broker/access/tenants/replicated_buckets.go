package tenants

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/partapi"
	"geomq/broker/log/logdef"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// BucketsConfig has the dependencies of Buckets.
type BucketsConfig struct {
	Broker     string
	API        *jsapi.Client
	Logs       BucketLogs
	Reader     *partapi.Reader
	DirectGets *partapi.DirectGets
	// Neighbours returns the names of the connected brokers, including this one.
	Neighbours func() ([]string, error)
	// Remove deletes a mirror, which can then be created again.
	Remove func(ctx context.Context, stream string) error
}

// BucketLogs describes the logs of buckets. *logstore.Store implements it.
type BucketLogs interface {
	Info(ctx context.Context, id geo.CommitLog) (*server.StreamInfo, error)
	CopyInfo(id geo.CommitLog) *server.StreamInfo
	Open(id geo.CommitLog) (part.Store, error)
	Newest(ctx context.Context, id geo.CommitLog, topics geo.Topics) (geo.Offset, error)
}

// Buckets manages the mirrors of a region's multi-region buckets, and answers their reads at one broker. It is safe for concurrent use.
type Buckets struct {
	BucketsConfig

	mu     sync.Mutex // guards served
	served map[geo.Bucket]*servedBucket
}

// NewBuckets returns Buckets that serve none yet.
func NewBuckets(cfg BucketsConfig) *Buckets {
	return &Buckets{BucketsConfig: cfg, served: map[geo.Bucket]*servedBucket{}}
}

// catchUpInterval is how often a new bucket is polled until it has caught up.
const catchUpInterval = 10 * time.Millisecond

// metaSource is the metadata key for the creation time of the log's stream, which distinguishes it from a later
// one of the same name.
const metaSource = "geomq.source-created"

// metaWhole is the metadata key that marks a mirror which has once caught up with its log.
const metaWhole = "geomq.whole"

func isMirror(info *server.StreamInfo) bool {
	return info.Config.Metadata[jsapi.MetaBucket] != "" && info.Config.Mirror != nil
}

// isWhole also accepts the mark of 0.5.0, which let JetStream answer direct gets.
func isWhole(mirror *server.StreamInfo) bool {
	return mirror.Config.Metadata[metaWhole] != "" || mirror.Config.AllowDirect
}

// isReplaced reports whether a mirror was built from an earlier log of the same name.
func isReplaced(log, mirror *server.StreamInfo) bool {
	if recorded := mirror.Config.Metadata[metaSource]; recorded != "" {
		return recorded != strconv.FormatInt(log.Created.UnixNano(), 10)
	}
	return log.Created.After(mirror.Created) // older versions did not record the source
}

// BucketState is the local state of a bucket.
type BucketState struct {
	// Log is the mirrored stream, or empty if the bucket does not exist. Whole is set once the mirror has caught up.
	Log   string
	Whole bool
	// Revision is the newest revision, and Revisions the number stored.
	Revision, Revisions, Bytes uint64
	// Synced is set if the mirror survives a crash, because it is replicated.
	Synced  bool
	Created time.Time
}

// stream returns the configuration of the bucket's mirror of a log.
func stream(b geo.Bucket, log *server.StreamConfig, created time.Time) server.StreamConfig {
	cfg := server.StreamConfig{
		Name: b.Stream(), Storage: server.FileStorage, Replicas: log.Replicas, Placement: log.Placement,
		Retention: server.LimitsPolicy, Discard: server.DiscardOld,
		MaxMsgs: jsapi.Unlimited, MaxBytes: jsapi.Unlimited, MaxMsgsPer: log.MaxMsgsPer, MaxConsumers: jsapi.Unlimited, MaxMsgSize: jsapi.Unlimited,
		AllowRollup: true, DenyDelete: true,
		Mirror:   &server.StreamSource{Name: log.Name},
		Metadata: map[string]string{jsapi.MetaBucket: string(b), metaSource: strconv.FormatInt(created.UnixNano(), 10)},
	}
	if cfg.Replicas <= 1 { // it is rebuilt after a crash, so it needs no syncs; JetStream allows that only for a single copy
		cfg.PersistMode = server.AsyncPersistMode
	}
	return cfg
}

// Open makes the bucket mirror a local log, which must be complete, and waits until it has caught up. If a client has created a
// bucket of that name, the error is a *jsapi.ConflictError.
func (b *Buckets) Open(ctx context.Context, log geo.CommitLog) error {
	bucket, _, is := log.Log.Bucket()
	if !is {
		return fmt.Errorf("%w: %s is not the log of a bucket", geo.ErrBucket, log)
	}
	if err := b.Serve(bucket); err != nil {
		return err
	}
	source, err := b.Logs.Info(ctx, log)
	if err != nil {
		return err
	}
	have, err := b.State(ctx, bucket)
	switch {
	case err != nil:
		return err
	case have.Log == log.Stream() && have.Whole:
		return nil
	case have.Log != "" && have.Log != log.Stream():
		if err := b.Remove(ctx, bucket.Stream()); err != nil {
			return err
		}
	}
	if have.Log != log.Stream() {
		unfenced := logdef.Unfence(source.Config) // a newly arrived log is fenced, which suspends its limits
		if err := b.API.Create(ctx, stream(bucket, &unfenced, source.Created)); err != nil {
			return err
		}
	}
	return b.awaitWhole(ctx, bucket, log)
}

// Rebuild replaces a bucket's mirror with an empty one, which Open completes. Gets continue meanwhile. It does nothing unless the log
// from which the mirror was built is still there, because the mirror then has the region's only values.
func (b *Buckets) Rebuild(ctx context.Context, bucket geo.Bucket) (rebuilt bool, err error) {
	mirror, err := b.API.StoredInfo(ctx, bucket.Stream())
	if err != nil || !isMirror(mirror) {
		return false, jsapi.IgnoreNoStream(err)
	}
	log, err := geo.ParseCommitLog(mirror.Config.Mirror.Name)
	if err != nil {
		return false, err
	}
	source, err := b.Logs.Info(ctx, log)
	if err != nil || isReplaced(source, mirror) {
		return false, jsapi.IgnoreNoStream(err)
	}
	b.servedAs(bucket.Stream()) // it remembers the log
	if err := b.Remove(ctx, bucket.Stream()); err != nil {
		return false, err
	}
	unfenced := logdef.Unfence(source.Config)
	return true, b.API.Create(ctx, stream(bucket, &unfenced, source.Created))
}

// awaitWhole waits until the mirror has caught up with the log, and then marks it.
func (b *Buckets) awaitWhole(ctx context.Context, bucket geo.Bucket, log geo.CommitLog) error {
	last, err := b.Logs.Newest(ctx, log, geo.Topics{bucket.Topic()})
	if err != nil {
		return err
	}
	for {
		info, err := b.API.StoredInfo(ctx, bucket.Stream())
		if err != nil {
			return err
		}
		if info.State.LastSeq >= uint64(last) {
			next := info.Config
			next.Metadata = maps.Clone(next.Metadata)
			next.Metadata[metaWhole] = "true"
			next.AllowDirect = false // geomq answers them
			if err := b.API.UpdateStream(ctx, next); err != nil {
				return err
			}
			return b.API.SyncConfiguration(bucket.Stream())
		}
		if !sys.Sleep(ctx, catchUpInterval) {
			return context.Cause(ctx)
		}
	}
}

// State returns a bucket's local state. The errors are those of Open.
func (b *Buckets) State(ctx context.Context, bucket geo.Bucket) (BucketState, error) {
	info, err := b.API.StoredInfo(ctx, bucket.Stream())
	switch {
	case jsapi.HasCode(err, jsapi.CodeStreamNotFound):
		return BucketState{}, nil
	case err != nil:
		return BucketState{}, err
	case !isMirror(info):
		return BucketState{}, &jsapi.ConflictError{Stream: bucket.Stream(), Differences: []string{
			fmt.Sprintf("a client has created a regional bucket %s, which conflicts with the multi-region bucket; copy the data that you need, then delete it (nats kv del %s)", bucket, bucket)}}
	}
	return BucketState{
		Log: info.Config.Mirror.Name, Whole: info.Config.Metadata[metaWhole] != "", Revision: info.State.LastSeq, Revisions: info.State.Msgs,
		Bytes: info.State.Bytes, Synced: info.Config.Replicas > 1, Created: info.Created,
	}, nil
}

// Stale reports whether the bucket's stream was built from an earlier stream of the log's name, or holds a
// revision at one of the truncated offsets.
func (b *Buckets) Stale(ctx context.Context, log geo.CommitLog, truncated geo.Ranges) (bool, error) {
	bucket, _, _ := log.Log.Bucket()
	source, err := b.Logs.Info(ctx, log)
	if err != nil {
		return false, err
	}
	derived, err := b.API.StoredInfo(ctx, bucket.Stream())
	if err != nil {
		return false, err
	}
	if isReplaced(source, derived) {
		return true, nil
	}
	for _, r := range truncated {
		var next server.JSApiMsgGetResponse
		request := server.JSApiMsgGetRequest{Seq: uint64(r.First), NextFor: string(bucket.Topic())}
		switch err := b.API.Read(ctx, "STREAM.MSG.GET."+bucket.Stream(), request, &next); {
		case jsapi.HasCode(err, jsapi.CodeNoMessage):
			return false, nil
		case err != nil:
			return false, err
		case next.Message != nil && r.Contains(geo.Offset(next.Message.Sequence)):
			return true, nil
		}
	}
	return false, nil
}

// Close removes a bucket's stream, unless a client created it, and stops answering its reads.
func (b *Buckets) Close(ctx context.Context, bucket geo.Bucket) error {
	defer b.stopServing(bucket)
	have, err := b.State(ctx, bucket)
	switch {
	case errors.Is(err, jsapi.ErrConflict):
		return nil
	case err != nil || have.Log == "":
		return err
	}
	return b.Remove(ctx, bucket.Stream())
}

// Compact removes the bytes of dropped revisions from the files of this broker's copy of a mirror. In a cluster, they remain in its
// Raft log until a call after JetStream's next snapshot, which takes at most three minutes.
func (b *Buckets) Compact(ctx context.Context, bucket geo.Bucket) error {
	s := b.servedAs(bucket.Stream())
	store, err := b.API.LocalStore(bucket.Stream())
	if s == nil || err != nil {
		return nil
	}
	// A mirror that has ignored a purge must be rebuilt, even if no client ever watches it.
	if log, current, _ := s.source(ctx); current && !s.checks.hasPassed(store) {
		s.checks.start(store, func(ctx context.Context) error { return s.compare(ctx, log, store) })
	}
	err = b.API.Compact(ctx, bucket.Stream(), &s.compactor)
	if now, _ := b.API.LocalStore(bucket.Stream()); err == nil || now != store { // a copy may be removed at any time
		return nil
	}
	return fmt.Errorf("compact the files of bucket %s: %w", bucket, err)
}

// BucketRefusal returns the error response for a put that was not stored or whose outcome is unknown.
func BucketRefusal(why string) []byte {
	answer, _ := json.Marshal(server.JSPubAckResponse{Error: &server.ApiError{Code: 503, ErrCode: jsapi.CodeRefused, Description: why}}) // cannot fail: only numbers and strings
	return answer
}
