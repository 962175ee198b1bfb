package client

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/logstream"
	"geomq/internal/sys"
)

// When the number of a log's queues changes, a key may move to another queue. Each such change starts a generation. A
// queue's epochs record the offset at which each generation begins, and the queues that existed before it. To preserve
// the order of a key, an entry is held back until all those queues have been read up to the start of its generation,
// including queues that this region does not have yet.

// generationPollInterval is how often a blocked reader checks the progress of the others.
const generationPollInterval = 20 * time.Millisecond

// streamReader is the state of reading one stream.
type streamReader struct {
	source
	log geo.CommitLog // zero if the stream is not a CommitLog
	at  readPosition  // the start position
	// until is the last offset to read, or 0 to wait for new entries.
	until geo.Offset
	// position is the last offset that was delivered or skipped.
	position atomic.Uint64
	// saved is the history at the start position, and compared the end of the stream when it was last compared with that.
	// These fields are owned by rediscover.
	saved    history
	compared geo.Offset

	// table is the epoch table as of offset known. generation is the newest generation that may be delivered, and
	// lastDelivered the last offset delivered since the reader started or resumed. These fields are owned by the
	// reading goroutine.
	table         geo.Epochs
	known         geo.Offset
	generation    uint64
	lastDelivered geo.Offset
}

func newStreamReader(one source, at readPosition) *streamReader {
	r := &streamReader{source: one, at: at, saved: at.history, compared: one.last}
	if c, err := geo.ParseCommitLog(one.stream); err == nil {
		r.log = c
	}
	return r
}

// siblings returns the readers of the other queues of the same log and origin.
func (s *session) siblings(r *streamReader) []*streamReader {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []*streamReader
	for _, other := range s.followed {
		if other != r && other.log.Log == r.log.Log && other.log.Origin == r.log.Origin {
			all = append(all, other)
		}
	}
	return all
}

// awaitGeneration blocks until the entry at offset may be delivered. Each generation starts after a hole, so
// consecutive offsets are always in the same generation.
func (s *session) awaitGeneration(ctx context.Context, r *streamReader, offset geo.Offset) error {
	if r.lastDelivered > 0 && offset == r.lastDelivered+1 {
		return nil
	}
	if s.cfg.Filter != "" && len(s.siblings(r)) == 0 {
		return nil
	}
	for offset > r.known {
		if err := s.fetchEpochs(ctx, r); err != nil {
			return err
		}
	}
	generation := r.table.GenerationAt(offset)
	if generation <= r.generation {
		return nil
	}
	for _, former := range r.table.Former(r.log, offset) {
		if s.cfg.To.isSet { // all readers have been started
			break
		}
		ready := func() bool { return !s.wantsAll(former) || s.hasReader(former.Stream()) || s.isGone(former.Stream()) }
		if !sys.Poll(ctx, generationPollInterval, ready) {
			return ctx.Err()
		}
	}
	for _, other := range s.siblings(r) {
		if !sys.Poll(ctx, generationPollInterval, func() bool { return s.passed(ctx, other, generation) }) {
			return ctx.Err()
		}
	}
	r.generation = generation
	return nil
}

// errNoLeader means that a stream has no elected leader.
var errNoLeader = errors.New("the stream has no leader")

// leaderStream returns a stream as its leader sees it. Followers may lag, and they reply while there is no leader and
// to direct gets.
func (s *session) leaderStream(ctx context.Context, name string) (jetstream.Stream, error) {
	stream, err := s.js.Stream(ctx, name)
	if err != nil {
		return nil, err
	}
	info := stream.CachedInfo()
	if info.Config.Replicas <= 1 {
		return stream, nil
	}
	if info.Cluster == nil || info.Cluster.LeaderSince == nil {
		return nil, errNoLeader
	}
	info.Config.AllowDirect = false // makes GetMsg query the leader
	return stream, nil
}

// fetchEpochs fetches the last offset before the epochs, because in a single response the offset may be newer than the
// epochs.
func (s *session) fetchEpochs(ctx context.Context, r *streamReader) error {
	before, err := s.leaderStream(ctx, r.stream)
	if err == nil {
		var after jetstream.Stream
		if after, err = s.leaderStream(ctx, r.stream); err == nil {
			r.known = geo.Offset(before.CachedInfo().State.LastSeq)
			r.table = logstream.Epochs(&after.CachedInfo().Config)
			return nil
		}
	}
	if !sys.Sleep(ctx, generationPollInterval) { // the broker is temporarily unavailable
		return ctx.Err()
	}
	return nil
}

// passed reports whether all entries of a stream from earlier generations were delivered.
func (s *session) passed(ctx context.Context, r *streamReader, generation uint64) bool {
	if !s.hasReader(r.stream) {
		return true
	}
	stream, err := s.leaderStream(ctx, r.stream)
	if err != nil {
		return errors.Is(err, jetstream.ErrStreamNotFound)
	}
	// A replica learns of a generation before it has all the preceding entries.
	begin, ok := logstream.Epochs(&stream.CachedInfo().Config).Begin(generation)
	if !ok || geo.Offset(stream.CachedInfo().State.LastSeq)+1 < begin {
		return false
	}
	position := geo.Offset(r.position.Load())
	if position+1 >= begin {
		return true
	}
	filter := s.cfg.Filter
	if filter == "" {
		filter = ">"
	}
	next, err := stream.GetMsg(ctx, uint64(position+1), jetstream.WithGetMsgSubject(filter))
	if err != nil {
		return errors.Is(err, jetstream.ErrMsgNotFound)
	}
	return geo.Offset(next.Sequence) >= begin
}
