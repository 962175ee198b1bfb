package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// End is the position at which a reader stops in each CommitLog. The zero value never stops.
//
// A reader with an End waits for no new messages. It reads the CommitLogs that its region has when it starts, at most as far as they
// reach then.
type End struct {
	isSet  bool
	offset geo.Offset
	until  time.Time
}

// ToEnd stops after the newest message that the region has when the reader starts.
func ToEnd() End { return End{isSet: true} }

// ToOffset is like ToEnd, but stops after offset o of every CommitLog at the latest. Offsets start at 1.
func ToOffset(o geo.Offset) End { return End{isSet: true, offset: o} }

// ToTime is like ToEnd, but stops before the first message that its origin stored after t at the latest.
func ToTime(t time.Time) End { return End{isSet: true, until: t} }

// errPastEnd stops the reader of one stream at the time of its End.
var errPastEnd = errors.New("the message is after the end")

// precedes reports whether e is a time before r.
func (e End) precedes(r *Received) bool { return !e.until.IsZero() && r.Time.After(e.until) }

// hasEnded reports whether all streams have been read up to cfg.To.
func (f *follower) hasEnded() bool { return f.cfg.To.isSet && len(f.ends) == 0 }

// withinEnd returns the sources that remain to be read. The first session fixes their ends. It fails unless this region can serve
// all of them, because the result would otherwise look complete.
func (s *session) withinEnd(ctx context.Context, sources []source) ([]source, error) {
	if !s.cfg.To.isSet {
		return sources, nil
	}
	listed := map[string]geo.Offset{}
	for _, one := range sources {
		listed[one.stream] = one.last
	}
	if !s.started {
		if err := s.fixEnds(ctx, listed); err != nil {
			return nil, err
		}
	}
	for stream, end := range s.ends {
		if listed[stream] < end {
			return nil, fmt.Errorf("%s is unavailable in this region, or has not reached offset %d", stream, end)
		}
	}
	return slices.DeleteFunc(sources, func(one source) bool { return s.ends[one.stream] == 0 }), nil
}

// fixEnds sets s.ends from the last offset of each stream whose broker has answered.
func (s *session) fixEnds(ctx context.Context, listed map[string]geo.Offset) error {
	logs, err := listLogNames(ctx, s.js)
	if err != nil {
		return err
	}
	for _, c := range logs {
		_, isListed := listed[c.Stream()]
		isWanted := s.wantsAll(c) || slices.Contains(s.cfg.Streams, c.Stream())
		if isWanted && !isListed {
			return fmt.Errorf("%s exists but is unavailable", c)
		}
	}
	s.ends = map[string]geo.Offset{}
	for stream, end := range listed {
		if s.cfg.To.offset > 0 {
			end = min(end, s.cfg.To.offset)
		}
		if end > 0 {
			s.ends[stream] = end
		}
	}
	return nil
}

// reportEnd tells deliver that it has received all messages of a stream.
func (s *session) reportEnd(ctx context.Context, stream string) {
	select {
	case <-ctx.Done():
	case s.received <- Received{Stream: stream, isEnd: true}:
	}
}
