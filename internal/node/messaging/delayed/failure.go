package delayed

import "time"

// failureTTL is how long a failure is reported after its last occurrence. Retries happen sooner, and other messages may
// succeed in between.
const failureTTL = 10 * time.Second

// failureState tracks a recurring error.
type failureState struct {
	why         string
	since, last time.Time
}

// observe records err and reports whether it is new.
func (s *failureState) observe(err error, now time.Time) (isNew bool) {
	text := err.Error()
	isNew = text != s.why
	if now.Sub(s.last) > failureTTL {
		s.since, isNew = now, true
	}
	s.why, s.last = text, now
	return isNew
}

// now returns the current error and its duration, or "" if there is none.
func (s *failureState) now(now time.Time) (why string, lasts time.Duration) {
	if now.Sub(s.last) > failureTTL {
		return "", 0
	}
	return s.why, now.Sub(s.since)
}
