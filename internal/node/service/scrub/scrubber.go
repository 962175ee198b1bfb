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
	// Held is the local copy of the log.
	Held mirror.SealedLog
	// Others returns the regions to fetch from, best first.
	Others      func() []geo.Region
	Fetcher     Fetcher
	RateLimiter *RateLimiter
	Repairer    Repairer
	// Every is the minimum interval between the starts of two rounds. The default is 10 minutes.
	Every time.Duration
	// Recent is how much of the log is read first at startup, in origin time before the newest seal. The default is 4 minutes.
	Recent time.Duration
	// Logger has an attribute that names the log.
	Logger *slog.Logger
}

// Repairer changes the local copy.
type Repairer interface {
	// Repair restores the missing and unreadable entries in r, and reports those that are left by itself.
	Repair(ctx context.Context, r geo.Range)
	// Replace stores entries that match their seal in place of the local ones.
	Replace(ctx context.Context, entries []entry.Entry) error
}

// Scrubber repeatedly verifies the sealed blocks of one log.
type Scrubber struct {
	cfg    Config
	reader *mirror.BlockReader

	// Only Run's goroutine uses these fields.
	rounds  rounds
	digests *mirror.BlockDigests // digests of the last block read; allocated lazily, since many logs have no sealed block
	retried time.Time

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
	return &Scrubber{
		cfg: cfg, reader: mirror.NewBlockReader(mirror.ProveConfig{Log: cfg.Log, At: cfg.Region, Held: cfg.Held}),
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
	extent, err := s.cfg.Held.Extent(ctx)
	if err != nil {
		return 0, fmt.Errorf("query the last offset of %s: %w", s.cfg.Log, err)
	}
	s.failures.trim(extent.First)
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
		s.repair(ctx, seal, broken)
	case err != nil:
		return err
	case whole:
		s.count(func(status *Status) { status.Scrubbed = markScrubbed(status.Scrubbed, seal.Block, time.Now()) })
		s.markRepaired(seal.Block)
	default: // it cannot be verified any more, as after the loss of its missing entries was recorded
		s.failures.forget(seal.Block)
	}
	if whole {
		s.count(func(status *Status) { status.Blocks++ })
	}
	return s.cfg.RateLimiter.spend(ctx, max(bytes, minCharge))
}

// markRepaired clears a block's failure, if it has one.
func (s *Scrubber) markRepaired(block geo.Block) {
	if !s.failures.has(block) {
		return
	}
	s.failures.forget(block)
	s.count(func(status *Status) { status.Repaired++ })
	s.cfg.Logger.Info("a corrupt block is intact again", "block", block)
}

// repair records that a block is corrupt, and tries to repair it. If that fails, retry tries again.
func (s *Scrubber) repair(ctx context.Context, seal geo.Seal, broken *mirror.BlockError) {
	if s.failures.fail(broken, time.Now()) {
		s.count(func(status *Status) { status.Failures++ })
		s.cfg.Logger.Error("a block does not match the origin's seal", "block", seal.Block, "error", broken)
	}
	s.cfg.Repairer.Repair(ctx, seal.Block.Range())
	var problem error
	if !s.intact(ctx, seal) { // another repair may have been faster, so the block is read again in any case
		problem = s.replace(ctx, seal)
	}
	switch {
	case problem == nil:
		s.markRepaired(seal.Block)
	case ctx.Err() == nil:
		s.failures.explain(seal.Block, problem.Error())
	}
}

// replace stores another holder's entries in place of those that differ. It returns nil if the block then matches its seal.
func (s *Scrubber) replace(ctx context.Context, seal geo.Seal) error {
	entries, err := s.fetch(ctx, seal)
	if err != nil {
		return err
	}
	if len(entries) > 0 {
		if err := s.cfg.Repairer.Replace(ctx, entries); err != nil {
			return err
		}
	}
	if !s.intact(ctx, seal) {
		return errors.New("it still differs from an intact copy, and may have entries that the origin does not have")
	}
	return nil
}

// intact reads a block again, and reports whether it matches its seal.
func (s *Scrubber) intact(ctx context.Context, seal geo.Seal) bool {
	s.reader.Close() // it may have read ahead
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
