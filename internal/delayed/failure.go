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
func (t *failureState) observe(err error, now time.Time) (isNew bool) {
	text := err.Error()
	isNew = text != t.why
	if now.Sub(t.last) > failureTTL {
		t.since, isNew = now, true
	}
	t.why, t.last = text, now
	return isNew
}

// now returns the current error and its duration, or "" if there is none.
func (t *failureState) now(now time.Time) (why string, lasts time.Duration) {
	if now.Sub(t.last) > failureTTL {
		return "", 0
	}
	return t.why, now.Sub(t.since)
}
