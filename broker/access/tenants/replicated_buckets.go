package tenants

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// Buckets manages the bucket streams of one region.
type Buckets struct {
	API *jsapi.Client
	// Remove deletes a stream and waits until its files are gone.
	Remove func(ctx context.Context, stream string) error
}

// catchUpInterval is how often a new bucket is polled until it has caught up.
const catchUpInterval = 10 * time.Millisecond

// metaSource is the metadata key for the creation time of the log's stream, which distinguishes it from a later
// one of the same name.
const metaSource = "geomq.source-created"

// BucketState is the local state of a bucket.
type BucketState struct {
	// Log is the mirrored stream, or empty if the bucket does not exist. Whole is set once the bucket has caught up and
	// clients may read it.
	Log   string
	Whole bool
	// Revision is the newest revision, and Revisions the number stored.
	Revision, Revisions, Bytes uint64
}

// stream returns the configuration of the bucket's mirror of a log.
func stream(b geo.Bucket, log *server.StreamConfig, created time.Time) server.StreamConfig {
	return server.StreamConfig{
		Name: b.Stream(), Storage: server.FileStorage, Replicas: log.Replicas, Placement: log.Placement,
		Retention: server.LimitsPolicy, Discard: server.DiscardOld,
		MaxMsgs: jsapi.Unlimited, MaxBytes: jsapi.Unlimited, MaxMsgsPer: log.MaxMsgsPer, MaxConsumers: jsapi.Unlimited, MaxMsgSize: jsapi.Unlimited,
		AllowRollup: true, DenyDelete: true,
		Mirror:   &server.StreamSource{Name: log.Name},
		Metadata: map[string]string{jsapi.MetaBucket: string(b), metaSource: strconv.FormatInt(created.UnixNano(), 10)},
	}
}

// Open makes the bucket mirror a local log. If a client has created a bucket of that name, the error is a
// *jsapi.ConflictError.
func (b Buckets) Open(ctx context.Context, log geo.CommitLog) error {
	bucket, _, is := log.Log.Bucket()
	if !is {
		return fmt.Errorf("%w: %s is not the log of a bucket", geo.ErrBucket, log)
	}
	source, err := b.API.StoredInfo(ctx, log.Stream())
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
	unfenced := logdef.Unfence(source.Config) // a newly arrived log is fenced, which suspends its limits
	if err := b.API.Create(ctx, stream(bucket, &unfenced, source.Created)); err != nil {
		return err
	}
	return b.enableReads(ctx, bucket, log)
}

// enableReads waits until the bucket has caught up with the log, and then enables the direct gets with which clients
// read. Before that, existing keys would appear to be missing.
func (b Buckets) enableReads(ctx context.Context, bucket geo.Bucket, log geo.CommitLog) error {
	last, err := b.API.Newest(ctx, log, geo.Topics{bucket.Topic()})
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
			next.AllowDirect = true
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
func (b Buckets) State(ctx context.Context, bucket geo.Bucket) (BucketState, error) {
	info, err := b.API.StoredInfo(ctx, bucket.Stream())
	switch {
	case jsapi.HasCode(err, jsapi.CodeStreamNotFound):
		return BucketState{}, nil
	case err != nil:
		return BucketState{}, err
	case info.Config.Metadata[jsapi.MetaBucket] == "" || info.Config.Mirror == nil:
		return BucketState{}, &jsapi.ConflictError{Stream: bucket.Stream(), Differences: []string{
			fmt.Sprintf("a client has created a regional bucket %s, which conflicts with the multi-region bucket; copy the data that you need, then delete it (nats kv del %s)", bucket, bucket)}}
	}
	return BucketState{Log: info.Config.Mirror.Name, Whole: info.Config.AllowDirect, Revision: info.State.LastSeq, Revisions: info.State.Msgs, Bytes: info.State.Bytes}, nil
}

// Stale reports whether the bucket's stream was built from an earlier stream of the log's name, or holds a
// revision at one of the truncated offsets.
func (b Buckets) Stale(ctx context.Context, log geo.CommitLog, truncated geo.Ranges) (bool, error) {
	bucket, _, _ := log.Log.Bucket()
	source, err := b.API.StoredInfo(ctx, log.Stream())
	if err != nil {
		return false, err
	}
	derived, err := b.API.StoredInfo(ctx, bucket.Stream())
	if err != nil {
		return false, err
	}
	replaced := source.Created.After(derived.Created) // older versions did not record the source
	if recorded := derived.Config.Metadata[metaSource]; recorded != "" {
		replaced = recorded != strconv.FormatInt(source.Created.UnixNano(), 10)
	}
	if replaced {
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

// Close removes a bucket's stream, unless a client created it.
func (b Buckets) Close(ctx context.Context, bucket geo.Bucket) error {
	have, err := b.State(ctx, bucket)
	if err != nil || have.Log == "" {
		return nil // geomq has no stream of that name
	}
	return b.Remove(ctx, bucket.Stream())
}

// BucketRefusal returns the error response for a put that was not stored or whose outcome is unknown.
func BucketRefusal(why string) []byte {
	answer, _ := json.Marshal(server.JSPubAckResponse{Error: &server.ApiError{Code: 503, ErrCode: jsapi.CodeRefused, Description: why}}) // cannot fail: only numbers and strings
	return answer
}
