package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

// sealInterval is how often a Sealer checks its log. While producers are busy it waits for up to maxSealIntervals
// intervals, so that a burst gets the CPU and is sealed afterwards.
const (
	sealInterval     = time.Second
	maxSealIntervals = 5
)

// Sealer writes the seals of a log at its origin, once per aligned block, when the block is complete. Two Sealers on
// one log are harmless: a seal can be written only once, and both would write the same.
type Sealer struct {
	ID     geo.CommitLog
	Log    OriginLog
	Logger *slog.Logger // names the log
	// Stretch, if not nil, returns how many times less often a log that does not grow may be checked.
	Stretch func() int

	trimmed geo.Block // first block that may still have a seal; used only by Run

	mu      sync.Mutex
	problem string
}

// Run seals blocks until ctx is cancelled and then returns nil.
func (s *Sealer) Run(ctx context.Context) error {
	// A broker often fails its last round while it loses the leadership. The new leader seals the log from then on, so
	// this broker must not keep reporting that error.
	defer s.setProblem(nil)
	settled := false
	for {
		var written <-chan struct{}
		if notifier, ok := s.Log.(WriteNotifier); ok && s.Stretch != nil {
			written = notifier.Written()
		}
		err := s.round(ctx, !settled)
		if ctx.Err() != nil {
			return nil
		}
		settled = settled || err == nil
		s.setProblem(err)
		if err == nil && written != nil {
			s.awaitWrite(ctx, written)
		}
		for range maxSealIntervals {
			if !sys.Sleep(ctx, untilHeartbeat(sealInterval)) {
				return nil
			}
			if err != nil || !sys.ProducersBusy() {
				break
			}
		}
	}
}

// awaitWrite waits for up to the ticks that the sealer of an idle log may leave out.
func (s *Sealer) awaitWrite(ctx context.Context, written <-chan struct{}) {
	select {
	case <-written:
	case <-time.After(time.Duration(sys.SkippedTicks(s.Stretch())) * sealInterval):
	case <-ctx.Done():
	}
}

// round brings the seals up to date with the log. The first round also removes seals beyond the log's end. They belong
// to entries that were lost, for example with the page cache, and would block the seals of new entries.
func (s *Sealer) round(ctx context.Context, first bool) error {
	extent, err := s.Log.Extent(ctx)
	if err != nil {
		return fmt.Errorf("query the last offset of %s: %w", s.ID, err)
	}
	if first {
		if err := s.Log.DropSeals(ctx, extent.Last); err != nil {
			return fmt.Errorf("remove seals beyond the end of %s: %w", s.ID, err)
		}
	}
	if err := s.Seal(ctx); err != nil {
		return err
	}
	block := geo.BlockOf(max(extent.First, 1))
	if block <= s.trimmed {
		return nil
	}
	if err := s.Log.TrimSeals(ctx, extent.First); err != nil {
		return fmt.Errorf("trim the seals of %s: %w", s.ID, err)
	}
	s.trimmed = block
	return nil
}

// Problem returns the error that prevents sealing, or "".
func (s *Sealer) Problem() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.problem
}

func (s *Sealer) setProblem(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if text != "" && text != s.problem {
		s.Logger.Error("could not seal", "error", err)
	}
	s.problem = text
}

// Seal seals every complete block that has no seal, except blocks that lie entirely between two epochs. It returns a
// *GapError if an offset is missing for no recorded reason, because sealing would make the loss permanent. Control logs
// are compacted and have no seals.
func (s *Sealer) Seal(ctx context.Context) error {
	if s.ID.Control() {
		return nil
	}
	for {
		extent, err := s.Log.Extent(ctx)
		if err != nil {
			return fmt.Errorf("query the last offset of %s: %w", s.ID, err)
		}
		block, err := s.Log.Unsealed(ctx)
		if err != nil {
			return fmt.Errorf("find the last seal of %s: %w", s.ID, err)
		}
		// A block that retention truncated before it was sealed never gets a seal.
		block = max(block, geo.Block((extent.First+geo.BlockSize-2)/geo.BlockSize))
		skipped := extent.Epochs.Skipped()
		end := geo.Block(extent.Last / geo.BlockSize)
		if block = skipped.BlockOutside(block); block >= end {
			return nil
		}
		missed := s.sealRun(ctx, geo.Range{First: block.Range().First, Last: (end - 1).Range().Last}, skipped)
		if missed == nil || ctx.Err() != nil {
			return missed
		}
		var gap *GapError
		if !errors.As(missed, &gap) && !errors.Is(missed, errReadTimeout) {
			return missed
		}
		if now, err := s.Log.Extent(ctx); err != nil || now.First <= extent.First {
			return errors.Join(missed, err)
		}
	}
}
