package geo

import (
	"fmt"
	"hash/fnv"
	"strings"
)

// MaxQueues is the maximum number of queues in a log.
const MaxQueues = 64

// Spread is a log's queue layout: how messages are partitioned by a key, which is a subject token, the whole subject,
// or a header. All brokers compute the same mapping independently. The zero Spread is a single queue.
type Spread struct {
	// Queues is the number of queues, which are numbered from 0. Zero means one unnumbered queue.
	Queues int
	// Key is the position of the key token in the subject, starting at 1. Zero selects the whole subject. A subject
	// without that token goes to any queue.
	Key int
	// Header is the case-sensitive name of a header to use as the key instead. A message without it goes to any queue.
	Header string
}

// Several reports whether the log's queues are numbered.
func (s Spread) Several() bool { return s.Queues > 0 }

// CommitLogs returns the queues of an origin's log.
func (s Spread) CommitLogs(log LogName, origin Region) []CommitLog {
	if !s.Several() {
		return []CommitLog{{Log: log, Queue: SoleQueue, Origin: origin}}
	}
	all := make([]CommitLog, s.Queues)
	for i := range all {
		all[i] = CommitLog{Log: log, Queue: Queue(i), Origin: origin}
	}
	return all
}

// Of returns the queue for a subject. It reports false if the subject does not determine the queue.
func (s Spread) Of(subject string) (Queue, bool) {
	switch {
	case !s.Several():
		return SoleQueue, true
	case s.Header != "":
		return 0, false
	case s.Key == 0:
		return s.OfKey([]byte(subject)), true
	}
	tokens := strings.Split(subject, ".")
	if s.Key > len(tokens) {
		return 0, false
	}
	return s.OfKey([]byte(tokens[s.Key-1])), true
}

// OfKey returns the queue for a key, like the NATS mapping function "partition". The log must have numbered queues.
func (s Spread) OfKey(key []byte) Queue {
	h := fnv.New32a()
	h.Write(key)
	return Queue(h.Sum32() % uint32(s.Queues))
}

// String formats s for ParseSpread, e.g. "4 by token 3".
func (s Spread) String() string {
	switch {
	case !s.Several():
		return "1"
	case s.Header != "":
		return fmt.Sprintf("%d by header %s", s.Queues, s.Header)
	case s.Key == 0:
		return fmt.Sprintf("%d by subject", s.Queues)
	}
	return fmt.Sprintf("%d by token %d", s.Queues, s.Key)
}

// MarshalText encodes s like String.
func (s Spread) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText decodes s like ParseSpread.
func (s *Spread) UnmarshalText(text []byte) (err error) {
	*s, err = ParseSpread(string(text))
	return err
}

// ParseSpread returns text as a Spread, or an error wrapping ErrSpread.
func ParseSpread(text string) (Spread, error) {
	var s Spread
	if text == s.String() {
		return s, nil
	}
	number, key, _ := strings.Cut(text, " by ")
	_, _ = fmt.Sscanf(number, "%d", &s.Queues) // validated below
	if _, err := fmt.Sscanf(key, "header %s", &s.Header); err != nil {
		_, _ = fmt.Sscanf(key, "token %d", &s.Key)
	}
	if s.Queues < 1 || s.Queues > MaxQueues || s.Key < 0 || s.String() != text {
		return Spread{}, fmt.Errorf("%w: %q", ErrSpread, text)
	}
	return s, nil
}
