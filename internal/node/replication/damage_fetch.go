package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

const (
	// fillBytes is how much is fetched before it is written.
	fillBytes = 8 << 20
	// fetchStall is how long a fetch may make no progress.
	fetchStall = 30 * time.Second
)

var errFetchStalled = fmt.Errorf("nothing arrived for %s", fetchStall)

// entryFetch fetches the entries of one repair, and writes them.
type entryFetch struct {
	repair  *copyRepair
	damaged geo.Ranges

	restored geo.Ranges
	// complete are the damaged offsets for which a source has sent all that it has.
	complete geo.Ranges
	sources  []geo.Region
	problems []error
	states   []mirror.HolderState // the reply of each holder
}

// source is a holder that serves the same history.
type source struct {
	name  geo.Region
	has   func(geo.Ranges) geo.Ranges
	fetch func(context.Context, geo.Range, func([]entry.Entry) error) error
	// trimmed are the offsets before its first one.
	trimmed geo.Range
}

// run restores as much as the holders have.
func (f *entryFetch) run(ctx context.Context, holders []geo.Region) {
	for _, s := range f.holders(ctx, holders) {
		if err := f.exhaust(ctx, s); err != nil {
			f.note(fmt.Errorf("%s: %w", s.name, err))
		}
	}
}

// exhaust restores all that one source has. The source ends a session that is silent during a long write, so a session that has
// restored something is followed by another.
func (f *entryFetch) exhaust(ctx context.Context, s source) error {
	for {
		left := geo.Minus(f.damaged, f.restored)
		want := s.has(left)
		before := f.restored.Len()
		err := f.restore(ctx, s, want)
		if err == nil {
			f.complete = geo.Union(f.complete, want, left.Intersect(s.trimmed))
			return nil
		}
		if f.restored.Len() == before {
			return err
		}
	}
}

// problem explains why entries are still missing.
func (f *entryFetch) problem() error {
	if len(f.problems) == 0 {
		return errors.New("no other holder has them")
	}
	err := f.problems[0]
	for _, next := range f.problems[1:] {
		err = fmt.Errorf("%w; %w", err, next)
	}
	return err
}

// restore fetches ranges from one source. Nearby ranges share a session.
func (f *entryFetch) restore(ctx context.Context, s source, want geo.Ranges) (err error) {
	var batch []entry.Entry
	size := 0
	flush := func() error {
		entries := batch
		batch, size = nil, 0
		return f.fill(ctx, s, entries)
	}
	take := func(entries []entry.Entry) error {
		for i := range entries {
			if e := &entries[i]; want.Contains(e.Offset) {
				batch = append(batch, e.Clone())
				size += e.Size()
			}
		}
		if size < fillBytes {
			return nil
		}
		return flush()
	}
	for len(want) > 0 && err == nil {
		n := 1
		for n < len(want) && want[n].First-want[n-1].Last <= geo.BlockSize && len(s.has(geo.Ranges{{First: want[0].First, Last: want[n].Last}})) == 1 {
			n++
		}
		err = fetchUnlessStalled(ctx, s, geo.Range{First: want[0].First, Last: want[n-1].Last}, take)
		want = want[n:]
	}
	return errors.Join(err, flush())
}

// fill writes entries from a source.
func (f *entryFetch) fill(ctx context.Context, s source, entries []entry.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	if err := f.repair.store(ctx, entries); err != nil {
		return err
	}
	f.restored = geo.Union(f.restored, logs.OffsetsOf(entries))
	if !slices.Contains(f.sources, s.name) {
		f.sources = append(f.sources, s.name)
	}
	return nil
}

// note records an error that does not end the fetch.
func (f *entryFetch) note(err error) {
	if err != nil && len(f.problems) < 8 {
		f.problems = append(f.problems, err)
	}
}

func fetchUnlessStalled(ctx context.Context, s source, r geo.Range, each func([]entry.Entry) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(fetchStall, func() { cancel(errFetchStalled) })
	defer stall.Stop()
	err := s.fetch(ctx, r, func(entries []entry.Entry) error {
		stall.Stop()
		defer stall.Reset(fetchStall)
		return each(entries)
	})
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// holders queries the holders, and returns those that serve the same history.
func (f *entryFetch) holders(ctx context.Context, names []geo.Region) (sources []source) {
	c, own := f.repair.Copy, f.repair.extent
	deletions, err := c.Store.Records.Deletions.Last(ctx, c.ID)
	f.note(err)
	if err != nil || len(names) == 0 {
		return nil
	}
	states, errs := make([]mirror.HolderState, len(names)), make([]error, len(names))
	var queries sync.WaitGroup
	for i, name := range names {
		queries.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, logs.SlowQueryTimeout)
			defer cancel()
			if states[i], _, errs[i] = mirror.QueryMissing(ctx, c.Querier, name, c.ID, c.Region); states[i].Problem != "" {
				errs[i] = errors.New(states[i].Problem)
			}
		})
	}
	queries.Wait()
	f.states = states
	newest := slices.MaxFunc(states, func(a, b mirror.HolderState) int { return cmp.Compare(a.Deletions, b.Deletions) }).Deletions
	for i, state := range states {
		switch name := names[i]; {
		case errs[i] != nil:
			f.note(fmt.Errorf("%s does not respond (%w)", name, errs[i]))
		case !state.Exists:
		case !state.Ready:
			f.note(fmt.Errorf("%s does not serve the log now", name))
		case !logs.EpochsCompatible(own.Epochs, state.Extent.Epochs):
			f.note(fmt.Errorf("the epochs of %s contradict the local ones", name))
		case deletions < newest && state.Deletions < newest: // it would return entries whose deletion is still on its way here
			f.note(fmt.Errorf("%s does not have the newest deletions", name))
		default:
			sources = append(sources, f.holder(name, state))
		}
	}
	return sources
}

// holder returns a source that uses the link protocol, whose server verifies complete sealed blocks before it sends them.
func (f *entryFetch) holder(name geo.Region, state mirror.HolderState) source {
	mgr := f.repair.manager
	codec, _ := mirror.ParseCodec(string(mgr.Settings.Current().Link.Compression)) // validated
	return source{
		name: name, trimmed: geo.Range{First: 1, Last: max(state.Extent.First, 1) - 1},
		has: func(r geo.Ranges) geo.Ranges { return geo.Minus(r.Intersect(state.Extent.Range()), state.Lacking) },
		fetch: func(ctx context.Context, r geo.Range, each func([]entry.Entry) error) error {
			// Two histories may have the same epochs, so the preceding entry must be the same in both.
			anchor, anchored := f.repair.files.Entry(r.First - 1)
			if anchored = anchored && state.Extent.Range().Contains(anchor.Offset) && !state.Lacking.Contains(anchor.Offset); anchored {
				r.First--
			}
			cfg := mirror.FetchConfig{
				Log: f.repair.ID, Held: f.repair.held, Holder: name, To: f.repair.Region, Dialer: mgr.Tuning.Dialer(f.repair.ID),
				Range: r, Lacking: state.Lacking, Codec: codec, Heartbeat: mgr.Config.Link.Heartbeat,
			}
			return mirror.Fetch(ctx, cfg, func(entries []entry.Entry) error {
				var h entry.Hasher
				if anchored && entries[0].Offset == anchor.Offset && h.Entry(&entries[0]) != h.Entry(&anchor) {
					return fmt.Errorf("it has another entry at offset %d; compare the holders: geomq verify %s", anchor.Offset, f.repair.ID)
				}
				return each(entries)
			})
		},
	}
}
