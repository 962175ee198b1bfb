package buckets

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/jsapi"
	"geomq/broker/streams"
	"geomq/geo"
	"geomq/geo/sleep"
)

// Buckets are those of one region.
type Buckets struct {
	API *jsapi.Client
	// Remove returns when nothing is left of a stream.
	Remove func(ctx context.Context, stream string) error
}

// completePause is how often it is looked whether a new bucket has caught up.
const completePause = 10 * time.Millisecond

// metaSource is the metadata key for the creation time of the log's stream, which distinguishes it from a later
// one of the same name.
const metaSource = "geomq.source-created"

// State is what a bucket shows here.
type State struct {
	// Log is the stream that it shows; empty: there is no such bucket. Whole says that clients may read it: it has
	// caught up since it was made.
	Log   string
	Whole bool
	// Revision is the newest one, Revisions how many there are.
	Revision, Revisions, Bytes uint64
}

// stream shows clients what lies in a log.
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

// Open has the bucket show a log that is here. The error is a *jsapi.ConflictError where a client has
// made a bucket of that name.
func (b Buckets) Open(ctx context.Context, log geo.CommitLog) error {
	bucket, _, is := log.Log.Bucket()
	if !is {
		return fmt.Errorf("%w: %s is no bucket's log", geo.ErrBucket, log)
	}
	source, err := b.API.Seen(ctx, log.Stream())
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
	unfenced := streams.Unfence(source.Config) // a log that has just got here discards nothing yet
	if err := b.API.Create(ctx, stream(bucket, &unfenced, source.Created)); err != nil {
		return err
	}
	return b.complete(ctx, bucket, log)
}

// complete lets clients read the bucket when it has what the log has: until then a key would seem not to be
// there. They read by direct gets, which nobody answers before.
func (b Buckets) complete(ctx context.Context, bucket geo.Bucket, log geo.CommitLog) error {
	last := uint64(0)
	newest, err := b.API.NewestAt(ctx, log.Stream(), string(bucket.Topic()))
	if err == nil {
		last = newest.Sequence
	} else if !jsapi.HasCode(err, jsapi.CodeNoMessage) {
		return err
	}
	for {
		info, err := b.API.Seen(ctx, bucket.Stream())
		if err != nil {
			return err
		}
		if info.State.LastSeq >= last {
			next := info.Config
			next.AllowDirect = true
			if err := b.API.UpdateStream(ctx, next); err != nil {
				return err
			}
			return b.API.SyncConfiguration(bucket.Stream())
		}
		if !sleep.For(ctx, completePause) {
			return context.Cause(ctx)
		}
	}
}

// State tells how far a bucket is here. The error is as Open's.
func (b Buckets) State(ctx context.Context, bucket geo.Bucket) (State, error) {
	info, err := b.API.Seen(ctx, bucket.Stream())
	switch {
	case jsapi.HasCode(err, jsapi.CodeStreamNotFound):
		return State{}, nil
	case err != nil:
		return State{}, err
	case info.Config.Metadata[jsapi.MetaBucket] == "" || info.Config.Mirror == nil:
		return State{}, &jsapi.ConflictError{Stream: bucket.Stream(), Differences: []string{
			fmt.Sprintf("a client has made a bucket %s in this region alone, which is in the way of the one that all regions have: copy what is needed, and delete it (nats kv del %s)", bucket, bucket)}}
	}
	return State{Log: info.Config.Mirror.Name, Whole: info.Config.AllowDirect, Revision: info.State.LastSeq, Revisions: info.State.Msgs, Bytes: info.State.Bytes}, nil
}

// Stale reports whether the bucket's stream was built from an earlier stream of the log's name, or holds a
// revision at one of the truncated offsets.
func (b Buckets) Stale(ctx context.Context, log geo.CommitLog, truncated geo.Ranges) (bool, error) {
	bucket, _, _ := log.Log.Bucket()
	source, err := b.API.Seen(ctx, log.Stream())
	if err != nil {
		return false, err
	}
	derived, err := b.API.Seen(ctx, bucket.Stream())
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

// Close takes a bucket away from clients. One that a client has made stays.
func (b Buckets) Close(ctx context.Context, bucket geo.Bucket) error {
	have, err := b.State(ctx, bucket)
	if err != nil || have.Log == "" {
		return nil // nothing of ours is there
	}
	return b.Remove(ctx, bucket.Stream())
}

// Refusal is what a client gets for a put that is stored nowhere, or of which nobody knows.
func Refusal(why string) []byte {
	answer, _ := json.Marshal(server.JSPubAckResponse{Error: &server.ApiError{Code: 503, ErrCode: jsapi.CodeRefused, Description: why}}) // numbers and text: can't fail
	return answer
}
