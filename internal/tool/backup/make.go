package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/saved"
	"geomq/internal/admin/api"
	"geomq/internal/tool/backup/store"
)

// Config configures a backup.
type Config struct {
	Source Source
	Store  store.Store
	// Keep is the number of the region's backups to retain, including this one. Zero retains all. Older
	// backups are deleted only if CheckNew finds this one intact; otherwise Make returns its index and ErrDamaged.
	Keep int
	// Tell, if set, receives progress reports.
	Tell func(Progress)
	// Now returns the current time. It defaults to time.Now.
	Now func() time.Time
}

// Progress reports how many messages have been processed across all streams.
type Progress struct {
	Stream          string
	Messages, Bytes uint64
	// Total is the total number of messages, including those in reused segments.
	Total uint64
}

// builder holds the state of a backup in progress.
type builder struct {
	Config
	index    Index
	existing map[string][]Segment // existing segments, by stream identity
	number   int
	progress Progress
}

func (bld *builder) reportProgress() {
	if bld.Tell != nil {
		bld.Tell(bld.progress)
	}
}

// Make creates a backup, reusing the segments of the previous one where possible. It does not close the store.
func Make(ctx context.Context, cfg Config) (*Index, error) {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	region, err := cfg.Source.Region(ctx)
	if err != nil {
		return nil, err
	}
	now := cfg.Now()
	m := &builder{Config: cfg, index: Index{Format: format, ID: newID(now, region.Region), Began: now.UTC(), Region: region}}
	streams := inOrder(region.Streams)
	m.index.Region.Streams = nil
	// This marker stops a concurrent Prune from deleting segments that this backup may reuse.
	marker := running + m.index.ID + "/" + begunMarker
	if err := putJSON(ctx, m.Store, marker, struct{}{}); err != nil {
		return nil, err
	}
	if err := m.saveAll(ctx, streams); err != nil {
		// The next backup still reuses the segments, but an erasure need not wait for this one.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), markerTimeout)
		defer cancel()
		_ = m.Store.Delete(ctx, marker) // otherwise it counts as killed
		return nil, err
	}
	m.index.Ended = m.Now().UTC()
	if err := putJSON(ctx, m.Store, indexes+m.index.ID, &m.index); err != nil {
		return nil, err
	}
	return &m.index, m.cleanUp(ctx)
}

// markerTimeout limits how long a failed backup tries to remove its marker.
const markerTimeout = 5 * time.Second

func (bld *builder) saveAll(ctx context.Context, streams []saved.Stream) error {
	if err := bld.findSegments(ctx); err != nil {
		return err
	}
	for _, s := range streams {
		bld.progress.Total += s.Messages
	}
	for _, s := range streams {
		if err := bld.save(ctx, s); err != nil {
			return fmt.Errorf("back up stream %s: %w", s.String(), err)
		}
	}
	return bld.confirm(ctx)
}

// inOrder sorts streams so that each is saved before those it refers to, with geomq's journals last. The reason for a
// gap is recorded before the entry is removed, so the journals then explain every gap.
func inOrder(streams []saved.Stream) []saved.Stream {
	rank := func(s saved.Stream) int {
		switch _, isView := s.View(); {
		case isView:
			return 0
		case s.Role == saved.Seals:
			return 2
		case s.Role == saved.Journal:
			return 3
		}
		return 1
	}
	streams = slices.Clone(streams)
	slices.SortStableFunc(streams, func(a, b saved.Stream) int { return rank(a) - rank(b) })
	return streams
}

// findSegments collects the existing segments that may be reused.
func (bld *builder) findSegments(ctx context.Context) error {
	bld.existing = map[string][]Segment{}
	all, err := List(ctx, bld.Store)
	if len(all) == 0 && err != nil && !errors.Is(err, store.ErrArchived) {
		return err // an unreadable index beside readable ones, or an archived index, does not prevent a backup
	}
	for _, x := range slices.Backward(all) {
		if x.Region.Region != bld.index.Region.Region || x.Region.Deployment != bld.index.Region.Deployment {
			continue
		}
		for _, s := range x.Streams {
			bld.existing[identity(s.Stream)] = s.Segments
		}
		break
	}
	for object, err := range bld.Store.List(ctx, running) {
		if err != nil {
			return err
		}
		if strings.HasSuffix(object.Name, "/"+begunMarker) {
			continue
		}
		var p part
		if err := getJSON(ctx, bld.Store, object.Name, &p); err == nil { // otherwise its backup has just finished
			bld.existing[p.Stream] = append(bld.existing[p.Stream], p.Segment)
		}
	}
	return bld.dropLost(ctx)
}

// dropLost excludes segments that cannot be read from reuse. Reused segments are not read back, so every later
// backup would otherwise succeed without their messages.
func (bld *builder) dropLost(ctx context.Context) error {
	lost, err := lostSegments(ctx, bld.Store)
	if err != nil {
		return err
	}
	for stream, segments := range bld.existing {
		bld.existing[stream] = slices.DeleteFunc(segments, lost)
	}
	return nil
}

// confirm fails if a segment of the new backup was deleted or archived while the backup ran.
func (bld *builder) confirm(ctx context.Context) error {
	lost, err := lostSegments(ctx, bld.Store)
	if err != nil {
		return err
	}
	for _, s := range bld.index.Streams {
		if at := slices.IndexFunc(s.Segments, lost); at >= 0 {
			return fmt.Errorf("object %s of stream %s was deleted, damaged or archived during the backup: check the lifecycle rules and other jobs that use this address, and run the backup again", s.Segments[at].Object, s.String())
		}
	}
	return nil
}

// lostSegments lists the store, and returns a function that reports whether a segment's object is missing, has
// another size, is archived or was found damaged.
func lostSegments(ctx context.Context, in store.Store) (func(Segment) bool, error) {
	objects := map[string]store.Object{}
	for _, prefix := range []string{data, damaged} {
		for object, err := range in.List(ctx, prefix) {
			if err != nil {
				return nil, err
			}
			objects[object.Name] = object
		}
	}
	return func(s Segment) bool {
		_, marked := objects[damaged+s.Object]
		return marked || objects[s.Object].Archived || objects[s.Object].Size != s.Size
	}, nil
}

// save adds the current contents of a stream to the backup.
func (bld *builder) save(ctx context.Context, brief saved.Stream) error {
	bld.progress.Stream = brief.String()
	bld.reportProgress()
	s, err := bld.Source.Stream(ctx, brief)
	if errors.Is(err, api.ErrNotFound) {
		return nil // deleted meanwhile
	}
	if err != nil {
		return err
	}
	segments, err := bld.reusable(ctx, s)
	if err != nil {
		return err
	}
	for _, segment := range segments {
		bld.progress.Messages += segment.Messages
	}
	bld.reportProgress()
	todo := missingRanges(s, segments)
	for _, r := range todo {
		segment, err := bld.write(ctx, s, r)
		if err != nil {
			return err
		}
		segments = append(segments, segment)
	}
	last := s.Last
	if len(todo) > 0 { // entries may have been removed meanwhile; the journals already record why
		now, err := bld.Source.Stream(ctx, brief)
		if errors.Is(err, api.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		if !now.Created.Equal(s.Created) || now.Last < last {
			return errors.New("the stream was recreated while it was being read: run the backup again")
		}
		now.Sources = s.Sources // later positions would be beyond last
		s = now
	}
	s = upTo(s, last)
	slices.SortFunc(segments, func(a, b Segment) int { return int(a.First) - int(b.First) })
	bld.index.Streams = append(bld.index.Streams, Stream{Stream: s, Segments: segments})
	return nil
}

// upTo returns s truncated after last.
func upTo(s saved.Stream, last geo.Offset) saved.Stream {
	s.Last = last
	s.First = min(s.First, last+1)
	s.Gaps = s.Gaps.Intersect(s.Range())
	was := s.Messages
	s.Messages = s.Range().Len() - s.Gaps.Len()
	if was > 0 {
		s.Bytes = uint64(float64(s.Bytes) / float64(was) * float64(s.Messages))
	}
	return s
}
