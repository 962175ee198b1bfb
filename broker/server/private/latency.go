package private

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// sampleInterval is the minimum time between the sampled messages of one stream.
	sampleInterval = 10 * time.Millisecond
	// maxSamples bounds the samples that await a reply. A leader change leaves some unanswered.
	maxSamples = 4096
)

// latencySampler measures how long a stream takes to reply to published messages.
type latencySampler struct {
	observe func(time.Duration)
	start   time.Time
	next    time.Duration // earliest time of the next sample; guarded by the inbound queue's lock
	waiting atomic.Bool   // samples is not empty

	mu      sync.Mutex
	samples map[string]time.Duration // arrival times by reply subject
}

// newLatencySampler returns a sampler that passes its samples to observe. It takes none if observe is nil.
func newLatencySampler(observe func(time.Duration)) *latencySampler {
	return &latencySampler{observe: observe, start: time.Now(), samples: map[string]time.Duration{}}
}

func (s *latencySampler) arrived(reply string) {
	if s.observe == nil || reply == "" {
		return
	}
	now := time.Since(s.start)
	if now < s.next {
		return
	}
	s.next = now + sampleInterval
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.samples) >= maxSamples {
		clear(s.samples)
	}
	s.samples[reply] = now
	s.waiting.Store(true)
}

func (s *latencySampler) replied(subject string) {
	if !s.waiting.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if arrived, sampled := s.samples[subject]; sampled {
		delete(s.samples, subject)
		s.waiting.Store(len(s.samples) > 0)
		s.observe(time.Since(s.start) - arrived)
	}
}
