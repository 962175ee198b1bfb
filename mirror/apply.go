package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// recentEntries is how many resent entries a session recognises from memory; older ones are compared with the replica.
	recentEntries = 4096
	// maxChunkBatch is the uncompressed size at which a batch takes no further chunk.
	maxChunkBatch = 4 << 20
)

// batch is an unpacked frame passed from the unpack stage to the apply stage, or another action that must stay ordered
// with the frames.
type batch struct {
	unpacker Unpacker
	work     Action
	entries  []entry.Entry
	digests  []entry.Digest // one digest per entry
	fresh    []entry.Entry  // the entries that the replica does not have yet
	// chunks are stored instead of the entries, which are those of the last chunk.
	chunks []chunk.Packed
	err    *Failed
}

// releaseBatch frees the buffers of the next batch.
type releaseBatch struct{}

func (releaseBatch) action() {}

// releaseIfIdle frees the buffers of both batches once no frame has arrived for liveTimeout.
func (s *sinkSession) releaseIfIdle() {
	if !s.frameAt.IsZero() && time.Since(s.frameAt) > liveTimeout && s.machine.InFlight() == 0 {
		s.frameAt = time.Time{}
		s.work.put(releaseBatch{})
		s.work.put(releaseBatch{})
	}
}

// applyAll unpacks frames and appends their entries until the session ends. It alternates between two batches, so that
// one frame is unpacked while the other is applied.
func (s *sinkSession) applyAll(ctx context.Context, appender Appender, last geo.Offset) {
	free, full := make(chan *batch, 2), make(chan *batch, 2)
	stream := new(unpackStream)
	free <- &batch{unpacker: Unpacker{stream: stream}}
	free <- &batch{unpacker: Unpacker{stream: stream}}
	s.group.Go(func() {
		defer close(full)
		s.unpackAll(ctx, free, full, dedupe.NewRecent(last, recentEntries))
	})
	defer func() { // let unpackAll finish
		for range full {
		}
	}()
	for b := range full {
		if b.err != nil {
			s.fail(*b.err)
			return
		}
		if err := s.execute(ctx, appender, b); err != nil {
			s.fail(Failed{localCause(err), err.Error()})
			return
		}
		select {
		case free <- b:
		case <-ctx.Done():
			return
		}
	}
}

func (s *sinkSession) execute(ctx context.Context, appender Appender, b *batch) error {
	switch work := b.work.(type) {
	case Leave:
		return s.skip(ctx, appender, geo.Range{First: work.First, Last: work.Last})
	case Delete:
		return s.delete(ctx, appender, work.Deletion)
	case Apply:
		return s.append(ctx, appender, b, work.Without)
	}
	return nil
}

// append appends the new entries of a frame. Deleted entries are never stored: their offsets become holes.
func (s *sinkSession) append(ctx context.Context, appender Appender, b *batch, without geo.Ranges) error {
	if len(b.fresh) == 0 {
		s.advanced.Notify() // nothing to apply, but the frame's credit is free again
		return nil
	}
	newest := &b.fresh[len(b.fresh)-1]
	s.marks.put(newest.Offset, newest.Time)
	s.link.adjustAge(b.fresh)
	if len(b.chunks) > 0 {
		s.handed = newest.Offset
		return appender.AppendChunks(ctx, b.chunks, s.link.clock.Off())
	}
	rest := b.fresh
	for _, r := range without {
		at := int(r.First - rest[0].Offset)
		if at > 0 {
			if err := appender.Append(ctx, rest[:at]); err != nil {
				return err
			}
		}
		if err := s.skip(ctx, appender, r); err != nil {
			return err
		}
		if rest = rest[at+int(r.Len()):]; len(rest) == 0 {
			return nil
		}
	}
	s.handed = rest[len(rest)-1].Offset
	return appender.Append(ctx, rest)
}

// adjustAge sets the retention time of entries so that they have the same age here as at the origin, however late they
// arrive.
func (l *Link) adjustAge(entries []entry.Entry) {
	l.clock.See(entries[len(entries)-1].When(), time.Now())
	for i := range entries {
		entries[i].Kept = entries[i].Time + int64(l.clock.Off())
	}
}

// skip records r, which must follow the replica's end, as a hole.
func (s *sinkSession) skip(ctx context.Context, appender Appender, r geo.Range) error {
	s.handed = r.Last
	s.applied.expectHole(r)
	if err := appender.Skip(ctx, r.Last); err != nil {
		return err
	}
	s.advance(r.Last)
	return nil
}

// delete removes the entries that d names. It first waits for pending appends, because an entry that was stored after
// its deletion would survive it.
func (s *sinkSession) delete(ctx context.Context, appender Appender, d geo.Deletion) error {
	newest := min(s.handed, d.Offsets[len(d.Offsets)-1])
	if err := s.applied.await(ctx, appender, newest); err != nil {
		return err
	}
	if err := s.replica.Delete(ctx, d); err != nil {
		return err
	}
	s.recorded.Store(d.Number)
	s.advanced.Notify()
	return nil
}

func (s *sinkSession) unpackAll(ctx context.Context, free, full chan *batch, recent *dedupe.Recent) {
	for {
		work, ok := s.work.take()
		if !ok {
			return
		}
		var b *batch
		select {
		case b = <-free:
		case <-ctx.Done():
			return
		}
		if _, idle := work.(releaseBatch); idle {
			*b = batch{unpacker: Unpacker{stream: b.unpacker.stream}}
		}
		b.work = work
		b.chunks = nil
		b.err = nil
		switch work := work.(type) {
		case Apply:
			if isWholeChunk(work) {
				b.err = s.unpackChunks(ctx, b, work, recent)
			} else {
				b.err = s.unpack(ctx, b, work, recent)
			}
		case Leave:
			if work.Why == WhyEpochs {
				s.sums.hole(geo.Range{First: work.First, Last: work.Last})
			}
			recent = dedupe.NewRecent(work.Last, recentEntries)
		case ReleaseWindow:
			b.unpacker.stream.end()
		}
		select {
		case full <- b:
		case <-ctx.Done():
			return
		}
		if b.err != nil {
			return
		}
	}
}

// isWholeChunk reports whether an action applies a stored chunk, all of whose entries the replica needs.
func isWholeChunk(work Action) bool {
	a, ok := work.(Apply)
	return ok && a.Frame.Codec == storedChunk && a.Skip == 0 && len(a.Without) == 0
}

// unpackChunks checks a chunk and those that wait behind it, and adds them to b, so that they share one commit.
func (s *sinkSession) unpackChunks(ctx context.Context, b *batch, a Apply, recent *dedupe.Recent) *Failed {
	for size := 0; ; {
		if failed := s.unpack(ctx, b, a, recent); failed != nil {
			return failed
		}
		b.chunks = append(b.chunks, a.Frame.chunk())
		size += int(a.Frame.Raw)
		if size >= maxChunkBatch {
			return nil
		}
		next, ok := s.work.takeIf(isWholeChunk)
		if !ok {
			return nil
		}
		a = next.(Apply)
	}
}

// unpack fills b with the entries of a frame and checks each for duplicates and conflicts.
func (s *sinkSession) unpack(ctx context.Context, b *batch, a Apply, recent *dedupe.Recent) *Failed {
	var err error
	sys.YieldToProducers(func() {
		b.entries, err = b.unpacker.Unpack(b.entries[:0], a.Frame)
		b.digests = entry.AppendDigests(b.digests[:0], b.entries)
	})
	if err != nil {
		return &Failed{CauseDamaged, err.Error()}
	}
	b.fresh = b.entries[a.Skip:]
	for i := range b.entries {
		e := &b.entries[i]
		if failed := s.checkEntry(ctx, e, b.digests[i], recent.Classify(e, b.digests[i])); failed != nil {
			return failed
		}
	}
	return nil
}

func (s *sinkSession) checkEntry(ctx context.Context, e *entry.Entry, digest entry.Digest, assessment dedupe.Class) *Failed {
	switch assessment {
	case dedupe.Repeat:
		s.link.stats.repeated.Add(1)
		fallthrough
	case dedupe.Fresh:
		s.sums.add(e.Offset, digest)
		return nil
	case dedupe.Resend:
		s.link.stats.resent.Add(1)
		return nil
	case dedupe.Forgotten:
		return s.compare(ctx, e.Offset, digest)
	case dedupe.Conflict:
		return conflict(e.Offset)
	}
	return &Failed{CauseOffset, fmt.Sprintf("offset %d arrived before its predecessor", e.Offset)}
}

// compare checks a resent entry against the one stored in the replica.
func (s *sinkSession) compare(ctx context.Context, offset geo.Offset, digest entry.Digest) *Failed {
	stored, err := digestAt(ctx, s.replica, offset)
	switch {
	case err != nil:
		return &Failed{CauseLocal, err.Error()}
	case stored != nil && *stored != digest:
		return conflict(offset)
	}
	s.link.stats.resent.Add(1)
	return nil
}

func conflict(offset geo.Offset) *Failed {
	return &Failed{CauseConflict, fmt.Sprintf("offset %d was resent and differs from the entry in the replica", offset)}
}

// check verifies blocks of the replica against the origin's seals and stores the seals that match.
func (s *sinkSession) check(ctx context.Context) {
	for {
		seal, ok := s.checks.take()
		if !ok || ctx.Err() != nil {
			return
		}
		if failed := s.checkSeal(ctx, seal); failed != nil && ctx.Err() == nil {
			s.fail(*failed)
			return
		}
	}
}

func (s *sinkSession) checkSeal(ctx context.Context, seal geo.Seal) *Failed {
	if sum, ok := s.sums.take(seal.Block); !ok || sum != entry.Digest(seal.Digest) {
		if proved, failed := s.link.verify(ctx, s.replica, seal); !proved {
			return failed
		}
	}
	if err := s.replica.PutSeal(ctx, seal); err != nil {
		return &Failed{localCause(err), fmt.Sprintf("could not store the seal of block %d: %v", seal.Block, err)}
	}
	s.link.stats.seals.Add(1)
	return nil
}

// verifyFailure converts the error from verifying a block against its seal into a session failure.
func verifyFailure(err error) *Failed {
	var block *BlockError
	switch {
	case !errors.As(err, &block):
		return &Failed{CauseLocal, err.Error()}
	case block.Kind == Damaged:
		return &Failed{CauseConflict, fmt.Sprintf("block %d (offsets %s) of %s does not match the origin's seal: find the entries with `geomq verify %s`",
			block.Block, block.Block.Range(), block.Log, block.Log)}
	}
	return &Failed{block.Cause(), block.Error()}
}
