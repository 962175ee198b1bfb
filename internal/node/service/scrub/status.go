package scrub

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/mirror"
)

// Status is the progress of a Scrubber. The counters start at New.
type Status struct {
	// Blocks counts the verified blocks, Failures those that did not match their seal, and Repaired those that match it
	// again.
	Blocks, Failures, Repaired uint64
	// Round is when the last full round ended, and Took its duration. Both are zero before the first.
	Round time.Time
	Took  time.Duration
	// Scrubbed lists the blocks that were found intact, in ascending order.
	Scrubbed []Span
	// Broken lists the blocks that are currently corrupt, in ascending order.
	Broken []Failure
	// Problem is the error that currently prevents scrubbing, if any.
	Problem string
}

// Failure describes a block whose local copy does not match its seal.
type Failure struct {
	Log    geo.CommitLog
	Region geo.Region
	Block  geo.Block
	Kind   mirror.Damage
	// Missing lists the missing offsets if Kind is mirror.Missing.
	Missing geo.Ranges
	Since   time.Time
	// Problem is why the last repair failed, or empty during the first one.
	Problem string
}

// String describes the failure and how to repair it.
func (f Failure) String() string {
	state := "it is not served to other regions"
	if f.Problem != "" {
		state += ", and could not be repaired (" + f.Problem + ")"
	}
	advice := fmt.Sprintf("to repair it, run `geomq log repair %s --region %s`", f.Log, f.Region)
	if f.Region == f.Log.Origin {
		advice = "to repair an origin's copy, see docs/on-call.md, corrupt or missing messages"
	}
	return fmt.Sprintf("block %d (offsets %s) of %s is %s in %s since %s: %s; %s",
		f.Block, f.Block.Range(), f.Log, f.Kind, f.Region, f.Since.UTC().Format(time.RFC3339), state, advice)
}

// Status returns the Scrubber's progress.
func (s *Scrubber) Status() Status {
	s.mu.Lock()
	status := s.status
	status.Scrubbed = slices.Clone(status.Scrubbed)
	s.mu.Unlock()
	status.Broken = s.failures.list()
	return status
}

func (s *Scrubber) count(f func(*Status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.status)
}

// publishRound copies the result of the last round to the status, and forgets the blocks that are no longer retained.
func (s *Scrubber) publishRound() {
	s.count(func(status *Status) {
		status.Round, status.Took = s.rounds.ended, s.rounds.took
		status.Scrubbed = slices.DeleteFunc(status.Scrubbed, func(span Span) bool { return span.Last < s.rounds.oldest })
	})
}

// setProblem records err in the status and logs it if it is new.
func (s *Scrubber) setProblem(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	s.mu.Lock()
	before := s.status.Problem
	s.status.Problem = text
	s.mu.Unlock()
	if text != "" && text != before {
		s.cfg.Logger.Warn("could not scrub", "error", err)
	}
}

// failures is the set of corrupt blocks. It is safe for concurrent use.
type failures struct {
	mu       sync.Mutex
	failures map[geo.Block]Failure
}

// fail records a corrupt block. first reports whether the failure is new.
func (fs *failures) fail(broken *mirror.BlockError, now time.Time) (first bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f, known := fs.failures[broken.Block]
	if !known {
		f = Failure{Log: broken.Log, Region: broken.At, Block: broken.Block, Since: now}
	}
	f.Kind, f.Missing = broken.Kind, broken.Missing
	fs.set(f)
	return !known
}

// explain records why a block could not be repaired.
func (fs *failures) explain(block geo.Block, problem string) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f := fs.failures[block]
	f.Problem = problem
	fs.set(f)
}

// set requires fs.mu.
func (fs *failures) set(f Failure) {
	if fs.failures == nil {
		fs.failures = make(map[geo.Block]Failure)
	}
	fs.failures[f.Block] = f
}

func (fs *failures) has(block geo.Block) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	_, ok := fs.failures[block]
	return ok
}

func (fs *failures) forget(block geo.Block) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	delete(fs.failures, block)
}

// trim forgets the blocks that begin before first.
func (fs *failures) trim(first geo.Offset) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for block := range fs.failures {
		if block.Range().First < first {
			delete(fs.failures, block)
		}
	}
}

func (fs *failures) list() []Failure {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	list := make([]Failure, 0, len(fs.failures))
	for _, f := range fs.failures {
		list = append(list, f)
	}
	slices.SortFunc(list, func(a, b Failure) int { return cmp.Compare(a.Block, b.Block) })
	return list
}
