package scrub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// retryInterval is the delay before a failure is retried.
	retryInterval = time.Minute
	// maxUnreadableSeals is how many consecutive seals may be unreadable before the broker is assumed to be at fault.
	maxUnreadableSeals = 3
	// minCharge is the minimum that a block is charged to the rate limiter, in bytes.
	minCharge = 16 << 10

	defaultEvery  = 10 * time.Minute
	defaultRecent = 4 * time.Minute
)

// Config configures a Scrubber.
type Config struct {
	Log    geo.CommitLog
	Region geo.Region // the local region
	// Held is the local copy of the log, without patches.
	Held    mirror.SealedLog
	Overlay *Overlay // this log's overlay; if it is nil, there are no patches, and Repairer is required
	// Others returns the regions to fetch from, best first.
	Others      func() []geo.Region
	Fetcher     Fetcher
	RateLimiter *RateLimiter
	// Repairer may be nil.
	Repairer Repairer
	// Every is the minimum interval between the starts of two rounds. The default is 10 minutes.
	Every time.Duration
	// Recent is how much of the log is read first at startup, in origin time before the newest seal. It should be twice
	// the broker's sync interval, the period that a power cut can corrupt. The default is 4 minutes.
	Recent time.Duration
	Logger *slog.Logger
}

// Repairer acts on the files of the local copy. Repair and Replace report whether they changed anything.
type Repairer interface {
	// Evict removes the files that begin in r from all caches, which would hide corruption on the disk.
	Evict(r geo.Range)
	// Repair restores the missing and unreadable entries of the files that overlap r.
	Repair(ctx context.Context, r geo.Range) bool
	// Replace stores entries that match their seal in place of the local ones.
	Replace(ctx context.Context, entries []entry.Entry) bool
}

// Scrubber repeatedly verifies the sealed blocks of one log.
type Scrubber struct {
	cfg    Config
	reader *mirror.BlockReader // without patches
	served *mirror.BlockReader // reads with patches applied

	// Only Run's goroutine uses these fields.
	rounds        rounds
	digests       *mirror.BlockDigests // digests of the last block read; allocated lazily, since many logs have no sealed block
	patchesLoaded bool                 // the Overlay's patches have been loaded into failures
	retried       time.Time

	failures failures
	recheck  sys.Signal

	mu     sync.Mutex // guards status
	status Status
}

// New returns a Scrubber that is ready to Run.
func New(cfg Config) *Scrubber {
	if cfg.Every <= 0 {
		cfg.Every = defaultEvery
	}
	if cfg.Recent <= 0 {
		cfg.Recent = defaultRecent
	}
	stored := mirror.ProveConfig{Log: cfg.Log, At: cfg.Region, Held: cfg.Held}
	served := stored
	if cfg.Overlay != nil {
		served.Held = cfg.Overlay.Serve(cfg.Held)
	}
	return &Scrubber{
		cfg: cfg, reader: mirror.NewBlockReader(stored), served: mirror.NewBlockReader(served),
		rounds: rounds{every: cfg.Every}, recheck: sys.NewSignal(),
	}
}

// Run scrubs until ctx is cancelled and then returns nil. It must be called only once.
func (s *Scrubber) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		wait, err := s.step(ctx)
		if ctx.Err() != nil {
			break
		}
		s.setProblem(err)
		if err != nil {
			wait = retryInterval
		}
		if errors.Is(err, mirror.ErrNoLog) {
			err = nil // its link has yet to create the replica
		}
		sys.Task{Name: "scrub a log", Log: s.cfg.Log.Stream()}.Report(ctx, err)
		select {
		case <-time.After(wait):
		case <-s.recheck:
			s.retried = time.Time{}
		case <-ctx.Done():
		}
	}
	return nil
}

// Recheck makes Run verify the failed blocks again without delay, because the local copy was repaired.
func (s *Scrubber) Recheck() { s.recheck.Notify() }

// step reads a few blocks and returns the delay before the next step.
func (s *Scrubber) step(ctx context.Context) (wait time.Duration, err error) {
	if err := s.cfg.RateLimiter.acquire(ctx); err != nil {
		return 0, err
	}
	defer s.cfg.RateLimiter.release()
	defer s.reader.Close() // hold no reader while waiting for the rate limiter
	defer s.served.Close()
	extent, err := s.cfg.Held.Extent(ctx)
	if err != nil {
		return 0, fmt.Errorf("query the last offset of %s: %w", s.cfg.Log, err)
	}
	if err := s.loadPatches(ctx, extent.First); err != nil {
		return 0, err
	}
	sealed, err := s.cfg.Held.Unsealed(ctx)
	if err != nil {
		return 0, fmt.Errorf("find the last seal of %s: %w", s.cfg.Log, err)
	}
	if err := s.retry(ctx); err != nil {
		return 0, err
	}
	oldest := geo.Block((max(extent.First, 1) + geo.BlockSize - 2) / geo.BlockSize)
	s.rounds.read(extent.Epochs.Skipped().BlockOutside(s.rounds.next))
	first, end, wait, err := s.rounds.plan(time.Now(), oldest, sealed, func() (geo.Block, error) { return s.recent(ctx, oldest, sealed) })
	if err == nil && first < end {
		err = s.scrubRange(ctx, first, end)
	}
	s.publishRound()
	return min(wait, retryInterval), err
}

// scrubRange reads the blocks [first, end). An unreadable block is retried in the next steps, up to maxAttempts.
func (s *Scrubber) scrubRange(ctx context.Context, first, end geo.Block) error {
	if s.cfg.Repairer != nil {
		s.cfg.Repairer.Evict(geo.Range{First: first.Range().First, Last: (end - 1).Range().Last})
	}
	seals, err := s.seals(ctx, first, end)
	for _, seal := range seals {
		if err := s.block(ctx, seal); err != nil {
			s.rounds.failed(seal.Block)
			return err
		}
		s.rounds.read(seal.Block + 1)
	}
	s.rounds.read(end)
	return err
}

// seals looks up the seals in one request. If that fails, it looks them up one by one and returns the readable ones
// together with the error.
func (s *Scrubber) seals(ctx context.Context, first, end geo.Block) ([]geo.Seal, error) {
	seals, err := s.cfg.Held.Seals(ctx, first, end-1)
	if err == nil {
		return seals, nil
	}
	for block, inRow := first, 0; block < end && inRow < maxUnreadableSeals && ctx.Err() == nil; block++ {
		one, failed := s.cfg.Held.Seals(ctx, block, block)
		if failed != nil {
			inRow++
			err = fmt.Errorf("read the seal of block %d of %s: %w", block, s.cfg.Log, failed)
			continue
		}
		seals, inRow = append(seals, one...), 0
	}
	return seals, err
}

// block verifies one block and handles the result.
func (s *Scrubber) block(ctx context.Context, seal geo.Seal) error {
	if s.digests == nil {
		s.digests = new(mirror.BlockDigests)
	}
	bytes, whole, err := s.reader.Check(ctx, seal, s.digests)
	var broken *mirror.BlockError
	switch {
	case errors.As(err, &broken):
		err = s.broken(ctx, seal, broken)
	case err == nil && whole:
		s.count(func(status *Status) { status.Scrubbed = markScrubbed(status.Scrubbed, seal.Block, time.Now()) })
		if s.failures.has(seal.Block) && !s.failures.patched(seal.Block) { // a patch has been counted
			s.count(func(status *Status) { status.Repaired++ })
		}
		err = s.markIntact(ctx, seal.Block)
	case err == nil: // it cannot be verified any more, as after the loss of its missing entries was recorded
		err = s.markIntact(ctx, seal.Block)
	}
	if err != nil {
		return err
	}
	if whole {
		s.count(func(status *Status) { status.Blocks++ })
	}
	return s.cfg.RateLimiter.spend(ctx, max(bytes, minCharge))
}

// markIntact clears a block's failure and patch.
func (s *Scrubber) markIntact(ctx context.Context, block geo.Block) error {
	if !s.failures.has(block) {
		return nil
	}
	if s.cfg.Overlay != nil {
		if err := s.cfg.Overlay.drop(ctx, block); err != nil {
			return err
		}
	}
	s.failures.forget(block)
	s.cfg.Logger.Info("a corrupt block is intact again", "log", s.cfg.Log.Stream(), "block", block)
	return nil
}

// broken repairs a corrupt block, or else ensures that it is served from a patch.
func (s *Scrubber) broken(ctx context.Context, seal geo.Seal, broken *mirror.BlockError) error {
	if s.failures.fail(broken, time.Now()) {
		s.count(func(status *Status) { status.Failures++ })
		s.cfg.Logger.Error("a block does not match the origin's seal", "log", s.cfg.Log.Stream(), "block", seal.Block, "error", broken)
	}
	if s.cfg.Repairer != nil && s.cfg.Repairer.Repair(ctx, seal.Block.Range()) && s.intact(ctx, seal) {
		s.count(func(status *Status) { status.Repaired++ })
		return s.markIntact(ctx, seal.Block)
	}
	if s.cfg.Overlay == nil {
		return s.replace(ctx, seal, broken)
	}
	var served mirror.BlockDigests
	switch _, _, err := s.served.Check(ctx, seal, &served); {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil && s.failures.patched(seal.Block):
		return s.applyPatch(ctx, seal)
	case err == nil: // readable again
		return s.markIntact(ctx, seal.Block)
	}
	patch, problem := s.fetch(ctx, seal, broken)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if problem != nil {
		s.failures.explain(seal.Block, "", problem.Error())
		return nil // retried after retryInterval
	}
	patch.Found = s.failures.since(seal.Block)
	if err := s.cfg.Overlay.put(ctx, *patch); err != nil {
		s.failures.explain(seal.Block, "", err.Error())
		return err
	}
	s.failures.explain(seal.Block, patch.From, "")
	s.count(func(status *Status) { status.Repaired++ })
	s.cfg.Logger.Warn("a corrupt block is served with another holder's entries", "log", s.cfg.Log.Stream(), "block", seal.Block, "from", patch.From)
	return s.applyPatch(ctx, seal)
}

// replace stores another holder's entries in place of those that differ, if its block matches the seal. Otherwise retry does.
func (s *Scrubber) replace(ctx context.Context, seal geo.Seal, broken *mirror.BlockError) error {
	if s.intact(ctx, seal) { // another repair was faster
		return s.markIntact(ctx, seal.Block)
	}
	patch, problem := s.fetch(ctx, seal, broken)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case problem != nil:
		s.failures.explain(seal.Block, "", problem.Error())
	case len(patch.Entries) > 0 && s.cfg.Repairer.Replace(ctx, patch.Entries) && s.intact(ctx, seal):
		s.count(func(status *Status) { status.Repaired++ })
		return s.markIntact(ctx, seal.Block)
	}
	return nil
}

// applyPatch writes a block's patch into the local copy, and drops it if the block is then intact.
func (s *Scrubber) applyPatch(ctx context.Context, seal geo.Seal) error {
	if s.cfg.Repairer == nil {
		return nil
	}
	patch, err := s.cfg.Overlay.patch(ctx, seal.Block)
	if patch == nil || !s.cfg.Repairer.Replace(ctx, patch.Entries) || !s.intact(ctx, seal) {
		return err
	}
	return s.markIntact(ctx, seal.Block)
}

// intact reads a block again, and reports whether it matches its seal.
func (s *Scrubber) intact(ctx context.Context, seal geo.Seal) bool {
	s.reader.Close() // it may have read ahead
	s.served.Close()
	_, _, err := s.reader.Check(ctx, seal, s.digests)
	return err == nil
}

// retry verifies the failed blocks again, once per retryInterval.
func (s *Scrubber) retry(ctx context.Context) error {
	if time.Since(s.retried) < retryInterval {
		return nil
	}
	s.retried = time.Now()
	for _, failure := range s.failures.list() {
		seals, err := s.cfg.Held.Seals(ctx, failure.Block, failure.Block)
		if err != nil {
			return fmt.Errorf("read the seal of block %d of %s: %w", failure.Block, s.cfg.Log, err)
		}
		for _, seal := range seals {
			if err := s.block(ctx, seal); err != nil {
				return err
			}
		}
	}
	return nil
}

// loadPatches loads failures from the Overlay on its first call, and forgets blocks that retention has partly removed.
func (s *Scrubber) loadPatches(ctx context.Context, first geo.Offset) error {
	if s.cfg.Overlay == nil {
		s.failures.trim(first)
		return nil
	}
	for _, block := range s.cfg.Overlay.Blocks() {
		if block.Range().First < first {
			if err := s.cfg.Overlay.drop(ctx, block); err != nil {
				return err
			}
			continue
		}
		if s.patchesLoaded {
			continue
		}
		patch, err := s.cfg.Overlay.patch(ctx, block)
		switch {
		case errors.Is(err, ErrPatch):
			s.cfg.Logger.Warn("a patch is corrupt and will be rebuilt", "log", s.cfg.Log.Stream(), "block", block, "error", err)
			if err := s.cfg.Overlay.drop(ctx, block); err != nil {
				return err
			}
		case err != nil:
			return err
		case patch != nil:
			s.failures.recall(s.cfg.Log, s.cfg.Region, patch)
		}
	}
	s.patchesLoaded = true
	s.failures.trim(first)
	return nil
}
