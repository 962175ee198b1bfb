package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/broker/log/blocks"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

const (
	// fillBytes is how much is fetched before it is written, the size of a large block file.
	fillBytes = 8 << 20
	// fetchStall is how long a fetch may make no progress.
	fetchStall = 30 * time.Second
)

var errFetchStalled = fmt.Errorf("nothing arrived for %s", fetchStall)

// blockFetch fetches the entries of one repair, and writes them.
type blockFetch struct {
	copy    *Copy
	target  fetchTarget
	files   *blocks.Copy // nil for the storage engine
	damaged geo.Ranges

	restored geo.Ranges
	// complete are the damaged offsets for which a source has sent all that it has.
	complete geo.Ranges
	sources  []geo.Region
	problems []error
	states   []mirror.HolderState // the reply of each holder
}

// fetchTarget is the copy that is repaired.
type fetchTarget interface {
	Extent() geo.Extent
	// Entry returns the entry at an offset, if it is readable.
	Entry(geo.Offset) (entry.Entry, bool)
	// store puts entries of another holder in place.
	store(context.Context, []entry.Entry) error
}

// blockTarget implements fetchTarget.
type blockTarget struct{ *blocks.Copy }

func (t blockTarget) store(_ context.Context, entries []entry.Entry) error { return t.Fill(entries) }

// source is another broker of the cluster, or a holder.
type source struct {
	name  geo.Region
	has   func(geo.Ranges) geo.Ranges
	fetch func(context.Context, geo.Range, func([]entry.Entry) error) error
	fill  func([]entry.Entry) error
	// trimmed are the offsets before its first one.
	trimmed geo.Range
}

// run restores as much as the sources have.
func (f *blockFetch) run(ctx context.Context, holders []geo.Region) {
	f.restoreFrom(ctx, f.peers())
	if len(geo.Minus(f.damaged, f.restored)) > 0 {
		f.restoreFrom(ctx, f.holders(ctx, holders))
	}
}

func (f *blockFetch) restoreFrom(ctx context.Context, sources []source) {
	for _, s := range sources {
		left := geo.Minus(f.damaged, f.restored)
		want := s.has(left)
		if err := f.restore(ctx, s, want); err != nil {
			f.note(fmt.Errorf("%s: %w", s.name, err))
			continue
		}
		f.complete = geo.Union(f.complete, want, left.Intersect(s.trimmed))
	}
}

// facts returns the input of chooseRemedy, given the offsets that are still missing.
func (f *blockFetch) facts(missing geo.Ranges) damageFacts {
	c := f.copy
	return damageFacts{
		missing: missing, front: f.files.Front(), expired: f.files.FrontExpired(), holders: f.states, corrupt: f.files.Salvaged(),
		failed: len(f.problems) > 0, notInPlace: errors.Is(f.problem(), blocks.ErrNotInPlace),
		soleWriter: c.IsOrigin() && c.Opened() && !f.files.Replicated() && !c.manager.Role.HasStandbys(),
	}
}

// problem explains why entries are still missing.
func (f *blockFetch) problem() error {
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
func (f *blockFetch) restore(ctx context.Context, s source, want geo.Ranges) (err error) {
	var batch []entry.Entry
	size := 0
	flush := func() error {
		entries := batch
		batch, size = nil, 0
		return f.fill(s, entries)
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
func (f *blockFetch) fill(s source, entries []entry.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	if err := s.fill(entries); err != nil {
		return err
	}
	f.restored = geo.Union(f.restored, logs.OffsetsOf(entries))
	if !slices.Contains(f.sources, s.name) {
		f.sources = append(f.sources, s.name)
	}
	return nil
}

// note records an error that does not end the fetch.
func (f *blockFetch) note(err error) {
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

// peers returns the other connected brokers, if the log has several copies.
func (f *blockFetch) peers() (sources []source) {
	if !f.files.Replicated() {
		return nil
	}
	brokers, err := f.copy.manager.Broker.Neighbours()
	f.note(err)
	for _, name := range brokers {
		if name == f.copy.manager.Config.Node {
			continue
		}
		sources = append(sources, source{
			name: geo.Region(name), has: func(r geo.Ranges) geo.Ranges { return r }, fill: f.files.FillFromPeer,
			fetch: func(ctx context.Context, r geo.Range, each func([]entry.Entry) error) error {
				return f.files.FetchFromPeer(ctx, name, r, each)
			},
		})
	}
	return sources
}

// holders queries the holders, and returns those that serve the same history.
func (f *blockFetch) holders(ctx context.Context, names []geo.Region) (sources []source) {
	c, own := f.copy, f.target.Extent()
	held, err := c.Lookup(ctx)
	var deletions uint64
	if err == nil {
		deletions, err = c.Store.Records.Deletions.Last(ctx, c.ID)
	}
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
			sources = append(sources, f.holder(ctx, held, name, state))
		}
	}
	return sources
}

// holder returns a source that uses the link protocol, whose server verifies complete sealed blocks before it sends them.
func (f *blockFetch) holder(ctx context.Context, held logs.Stored, name geo.Region, state mirror.HolderState) source {
	mgr := f.copy.manager
	codec, _ := mirror.ParseCodec(string(mgr.Settings.Current().Link.Compression)) // validated
	return source{
		name: name, trimmed: geo.Range{First: 1, Last: max(state.Extent.First, 1) - 1},
		fill: func(entries []entry.Entry) error { return f.target.store(ctx, entries) },
		has:  func(r geo.Ranges) geo.Ranges { return geo.Minus(r.Intersect(state.Extent.Range()), state.Lacking) },
		fetch: func(ctx context.Context, r geo.Range, each func([]entry.Entry) error) error {
			// Two histories may have the same epochs, so the preceding entry must be the same in both.
			anchor, anchored := f.target.Entry(r.First - 1)
			if anchored = anchored && state.Extent.Range().Contains(anchor.Offset) && !state.Lacking.Contains(anchor.Offset); anchored {
				r.First--
			}
			cfg := mirror.FetchConfig{
				Log: f.copy.ID, Held: held, Holder: name, To: f.copy.Region, Dialer: mgr.Tuning.Dialer(f.copy.ID),
				Range: r, Lacking: state.Lacking, Codec: codec, Heartbeat: mgr.Config.Link.Heartbeat,
			}
			return mirror.Fetch(ctx, cfg, func(entries []entry.Entry) error {
				var h entry.Hasher
				if anchored && entries[0].Offset == anchor.Offset && h.Entry(&entries[0]) != h.Entry(&anchor) {
					return fmt.Errorf("it has another entry at offset %d; compare the holders: geomq verify %s", anchor.Offset, f.copy.ID)
				}
				return each(entries)
			})
		},
	}
}
