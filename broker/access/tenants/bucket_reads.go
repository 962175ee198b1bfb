package tenants

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/partapi"
	"geomq/broker/log/logdef"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// JetStream answers "not found" for a message that it cannot read, and serves a mirror however far that lags. A key's value is
// therefore read from the bucket's log, which reports its damage. Watchers and older revisions need the mirror, and are admitted only
// after it has been compared with the log (bucket_check.go).

const (
	// readTimeout is below the 5 s after which most clients give up, so that they receive the reason.
	readTimeout = 4 * time.Second
	// A broker without a copy of a mirror asks for its configuration at most once per lookupInterval, and waits for lookupTimeout.
	lookupInterval = time.Second
	lookupTimeout  = 500 * time.Millisecond
)

// servedBucket answers the reads of one bucket at this broker. It implements partapi.Source.
type servedBucket struct {
	*Buckets
	name        geo.Bucket
	unsubscribe func()
	checks      mirrorChecks
	compactor   jsapi.Compactor
	// defined is the bucket's newest log, or nil if it is not known yet. The mirror may still be that of an earlier one.
	defined atomic.Pointer[geo.CommitLog]

	lookup   sync.Mutex         // guards the fields below
	last     *server.StreamInfo // of the stream with the bucket's name, or nil if none has been seen
	lookedUp time.Time
}

// Serve makes this broker answer the reads of a bucket, until Close. It is idempotent.
func (b *Buckets) Serve(bucket geo.Bucket) (err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.served[bucket] != nil {
		return nil
	}
	s := &servedBucket{Buckets: b, name: bucket}
	s.unsubscribe, err = b.DirectGets.Subscribe(bucket.Stream(), func() (partapi.Source, bool) { return s, !s.isClients() })
	if err != nil {
		return fmt.Errorf("serve the reads of bucket %s: %w", bucket, err)
	}
	b.served[bucket] = s
	return b.API.Conn.Flush()
}

// SetLog records the newest log of a bucket that is being served. It ignores an older one.
func (b *Buckets) SetLog(log geo.CommitLog) {
	bucket, number, _ := log.Log.Bucket()
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.served[bucket]
	if s == nil {
		return
	}
	if known := s.defined.Load(); known != nil {
		if _, knownNumber, _ := known.Log.Bucket(); knownNumber > number {
			return
		}
	}
	s.defined.Store(&log)
}

func (b *Buckets) stopServing(bucket geo.Bucket) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := b.served[bucket]; s != nil {
		s.unsubscribe()
		delete(b.served, bucket)
	}
}

// servedAs returns the multi-region bucket that has a stream's name, or nil.
func (b *Buckets) servedAs(stream string) *servedBucket {
	name, isBucket := strings.CutPrefix(stream, geo.Bucket("").Stream())
	b.mu.Lock()
	s := b.served[geo.Bucket(name)]
	b.mu.Unlock()
	if !isBucket || s == nil || s.isClients() {
		return nil
	}
	return s
}

// stream returns the last known info of the bucket's stream, or nil. That outlasts an election and a rebuild, so gets continue.
func (s *servedBucket) stream() *server.StreamInfo {
	s.lookup.Lock()
	defer s.lookup.Unlock()
	if local := s.API.CopyInfo(s.name.Stream()); local != nil {
		s.last = local
		return local
	}
	if time.Since(s.lookedUp) < lookupInterval && !s.isOutdated(s.last) {
		return s.last
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	info, err := s.API.StreamInfo(ctx, s.name.Stream())
	s.lookedUp = time.Now()
	switch {
	case err == nil:
		s.last = info
	case jsapi.HasCode(err, jsapi.CodeStreamNotFound) && s.last != nil && !isMirror(s.last):
		s.last = nil
	}
	return s.last
}

// isOutdated reports whether a stream mirrors an earlier log of the bucket, and is therefore about to be replaced.
func (s *servedBucket) isOutdated(info *server.StreamInfo) bool {
	defined := s.defined.Load()
	return defined != nil && info != nil && isMirror(info) && info.Config.Mirror.Name != defined.Stream()
}

// isClients reports whether a client's own bucket has the name.
func (s *servedBucket) isClients() bool {
	info := s.stream()
	return info != nil && !isMirror(info)
}

// unavailable returns a temporary error for a client.
func (s *servedBucket) unavailable(why string) *server.ApiError {
	return &server.ApiError{Code: 503, ErrCode: jsapi.CodeRefused, Description: fmt.Sprintf("the bucket %s %s: try again", s.name, why)}
}

// source returns the log from which the bucket is read. Unless current is true, only its mirror can be read.
//
// After a move or a restore, the home acknowledges puts before it has replaced its mirror. A log that accepts puts is complete, so it
// takes precedence over that of the mirror.
func (s *servedBucket) source(ctx context.Context) (log geo.CommitLog, current bool, err error) {
	log, current, err = s.sourceOf(ctx, s.stream())
	defined := s.defined.Load()
	if defined == nil || (current && log == *defined) {
		return log, current, err
	}
	info, infoErr := s.Logs.Info(ctx, *defined)
	if infoErr == nil && len(logdef.TopicsOf(&info.Config)) > 0 {
		return *defined, true, nil
	}
	return log, current, cmp.Or(err, jsapi.IgnoreNoStream(infoErr))
}

// sourceOf returns the log from which a mirror was built. A mirror is created only once its log is complete. So if that log has been
// removed or replaced since, current is false, and the region has only the mirror's old values until the next one is built.
func (s *servedBucket) sourceOf(ctx context.Context, mirror *server.StreamInfo) (log geo.CommitLog, current bool, err error) {
	if mirror == nil || !isMirror(mirror) {
		return log, false, s.unavailable("is being built in this region")
	}
	if log, err = geo.ParseCommitLog(mirror.Config.Mirror.Name); err != nil {
		return log, false, err
	}
	info := s.Logs.CopyInfo(log)
	if info == nil {
		info, err = s.Logs.Info(ctx, log)
	}
	if jsapi.IgnoreNoStream(err) != nil {
		return log, false, err
	}
	current = err == nil && !isReplaced(info, mirror)
	if !current && !isWhole(mirror) {
		return log, false, s.unavailable("is being rebuilt in this region")
	}
	return log, current, nil
}

func (s *servedBucket) viewOf(log geo.CommitLog) partapi.View {
	return partapi.View{Part: log, Topics: geo.Topics{s.name.Topic()}, Form: part.Canonical}
}

// View implements partapi.Source.
func (s *servedBucket) View(ctx context.Context) (partapi.View, error) {
	log, current, err := s.source(ctx)
	if err == nil && !current {
		err = s.unavailable("is being rebuilt in this region")
	}
	return s.viewOf(log), err
}

// Get implements partapi.Source.
func (s *servedBucket) Get(ctx context.Context, request server.JSApiMsgGetRequest) (*server.StoredMsg, error) {
	log, current, err := s.source(ctx)
	if err != nil {
		return nil, err
	}
	if current && request.LastFor != "" {
		return s.Reader.Get(ctx, s.viewOf(log), request)
	}
	// The log drops superseded and purged revisions only in the background, so it cannot say which ones exist.
	if err := s.checkCopies(ctx); err != nil {
		return nil, err
	}
	var response server.JSApiMsgGetResponse
	err = s.API.Read(ctx, jsapi.GetEndpoint+s.name.Stream(), request, &response)
	switch {
	case jsapi.HasCode(err, jsapi.CodeNoMessage) && current:
		return nil, nil
	case jsapi.HasCode(err, jsapi.CodeNoMessage), jsapi.HasCode(err, jsapi.CodeStreamNotFound):
		return nil, s.unavailable("is being rebuilt in this region")
	}
	return response.Message, err
}

// answerGet returns the response to STREAM.MSG.GET.
func (s *servedBucket) answerGet(body []byte) []byte {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	response := server.JSApiMsgGetResponse{Type: server.JSApiMsgGetResponseType}
	var request server.JSApiMsgGetRequest
	err := jsapi.Decode(body, &request)
	if err == nil {
		err = partapi.CheckGet(&request)
	}
	if err == nil {
		response.Message, err = s.Get(ctx, request)
	}
	if err != nil {
		response.Error = partapi.APIError(s.name.Stream(), err)
	} else if response.Message == nil {
		response.Error = server.NewJSNoMessageFoundError()
	}
	text, _ := json.Marshal(response) // JetStream's types always marshal
	return text
}
