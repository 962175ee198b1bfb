package replication

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/scrub"
	"geomq/internal/sys"
	"geomq/mirror"
)

// scrubPollInterval is how often a scrubber's status is checked.
const scrubPollInterval = 5 * time.Second

// storedLog looks up its log on every call, because the log may be created after its scrubber, or rebuilt by a repair.
// While it does not exist, it appears empty.
type storedLog struct {
	store *logs.Store
	id    geo.CommitLog
	end   *atomic.Uint64 // last offset seen by Extent
	// reading is set by Read, and cleared when the scrubber begins its next step.
	reading *atomic.Bool
}

// Extent may be up to two seconds old for a log of this region, which only delays scrubbing. While blocks are read it is current,
// because entries that retention has just removed would otherwise look missing.
func (l storedLog) Extent(ctx context.Context) (geo.Extent, error) {
	extent, err := l.extent(ctx)
	if err == nil {
		l.end.Store(uint64(extent.Last))
	}
	return extent, err
}

func (l storedLog) extent(ctx context.Context) (geo.Extent, error) {
	if tail := l.store.Tails.TailOf(l.id); tail != nil && !l.reading.Load() {
		if extent, ok := tail.Recent(); ok {
			return extent, nil
		}
	}
	held, err := l.store.Lookup(ctx, l.id)
	if errors.Is(err, mirror.ErrNoLog) {
		return geo.Extent{First: 1}, nil
	}
	if err != nil {
		return geo.Extent{}, err
	}
	return held.Extent(ctx)
}

func (l storedLog) Read(ctx context.Context, from geo.Offset) (mirror.Reader, error) {
	l.reading.Store(true)
	held, err := l.store.Lookup(ctx, l.id)
	if err != nil {
		return nil, err
	}
	reader, err := held.CommitLog.Read(ctx, from, l.store.Window)
	if err != nil {
		return nil, err
	}
	reader.BypassCache()
	return reader, nil
}

func (l storedLog) Seals(ctx context.Context, first, last geo.Block) ([]geo.Seal, error) {
	held, err := l.store.Lookup(ctx, l.id)
	if err != nil {
		return nil, err
	}
	return held.Seals(ctx, first, last)
}

func (l storedLog) Deletions(ctx context.Context, after uint64) ([]geo.Deletion, error) {
	return l.store.Records.Deletions.After(ctx, l.id, after)
}

func (l storedLog) Provisional(ctx context.Context) ([]geo.Deletion, error) {
	return l.store.ProvisionalOf(ctx, l.id)
}

// Unsealed does not query logs that are shorter than a block.
func (l storedLog) Unsealed(ctx context.Context) (geo.Block, error) {
	l.reading.Store(false) // the scrubber calls Unsealed once in each step, before it reads
	if l.end.Load() < geo.BlockSize {
		return 0, nil
	}
	held, err := l.store.Lookup(ctx, l.id)
	if errors.Is(err, mirror.ErrNoLog) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return held.Unsealed(ctx)
}

func (l storedLog) PutSeal(ctx context.Context, seal geo.Seal) error {
	held, err := l.store.Lookup(ctx, l.id)
	if err != nil {
		return err
	}
	return held.PutSeal(ctx, seal)
}

// scrubs reports whether the log is scrubbed.
func (c *Copy) scrubs() bool { return c.manager.ScrubLimiter != nil && !c.ID.Compacted() }

// Scrub scrubs the log's sealed blocks until ctx is cancelled. It starts a new Scrubber after each pause, because a
// rebuild invalidates the earlier results.
func (c *Copy) Scrub(ctx context.Context) {
	defer c.setScrubber(nil) // its findings would otherwise outlast the repair by the next leader
	for c.scrubs() && ctx.Err() == nil {
		asked := c.pauseRequested()
		if !c.waitOutPause(ctx, ofScrub) {
			c.untilPaused(ctx, asked, c.scrubOne)
		}
	}
}

// scrubOne runs one Scrubber.
func (c *Copy) scrubOne(ctx context.Context) {
	mgr, stored := c.manager, storedLog{c.Store, c.ID, new(atomic.Uint64), new(atomic.Bool)}
	codec, _ := mirror.ParseCodec(string(mgr.Settings.Current().Link.Compression)) // validated
	scrubber := scrub.New(scrub.Config{
		Log: c.ID, Region: c.Region, Held: stored, Others: c.others, RateLimiter: mgr.ScrubLimiter, Repairer: sealRepairer{c}, Logger: c.Logger,
		Fetcher: scrub.Links{Log: c.ID, To: c.Region, Held: stored, Dialer: mgr.Tuning.Dialer(c.ID), Codec: codec, Heartbeat: mgr.Config.Link.Heartbeat},
	})
	c.setScrubber(scrubber)
	var reporting sync.WaitGroup
	reporting.Go(func() { c.reportCorruption(ctx, scrubber) })
	scrubber.Run(ctx)
	reporting.Wait()
}

// others returns the regions to fetch a block from, the origin first.
func (c *Copy) others() []geo.Region {
	return slices.DeleteFunc(c.linkHolders(), func(r geo.Region) bool { return r == c.Region })
}

// reportCorruption records an event for each corrupt block.
func (c *Copy) reportCorruption(ctx context.Context, scrubber *scrub.Scrubber) {
	reported := map[geo.Block]string{}
	for sys.Sleep(ctx, c.Store.UntilIdleTick(scrubPollInterval)) {
		status := scrubber.Status()
		for _, failure := range status.Broken {
			if text := failure.String(); reported[failure.Block] != text {
				reported[failure.Block] = text
				c.Event(control.LogDamaged, text)
			}
		}
	}
}

func (c *Copy) setScrubber(scrubber *scrub.Scrubber) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scrubber = scrubber
}

// lastScrubber returns the newest Scrubber, or nil.
func (c *Copy) lastScrubber() *scrub.Scrubber {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.scrubber
}

// ShowScrub adds the scrubber's findings, and damage that could not be repaired, to log.
func (c *Copy) ShowScrub(log *api.Log) {
	log.Lacking = geo.Union(log.Lacking, c.repairs.lastResult().left)
	scrubber := c.lastScrubber()
	if scrubber == nil {
		return
	}
	status := scrubber.Status()
	log.Scrub = &api.Scrub{Blocks: status.Blocks, Failures: status.Failures, Repaired: status.Repaired, Round: status.Round}
	log.Scrub.Scrubbed = make([]api.ScrubbedBlocks, len(status.Scrubbed))
	for i, span := range status.Scrubbed {
		log.Scrub.Scrubbed[i] = api.ScrubbedBlocks(span)
	}
	for _, failure := range status.Broken {
		if failure.Kind == mirror.Missing {
			log.Lacking = geo.Union(log.Lacking, failure.Missing)
			continue
		}
		log.Damaged = log.Damaged.Add(failure.Block.Range())
	}
}
