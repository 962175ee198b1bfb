package later

import "time"

// failureTTL is how long a failure is reported after its last occurrence. Retries happen sooner, and other messages may
// succeed in between.
const troubleLasts = 10 * time.Second

// failureState tracks a recurring error.
type trouble struct {
	why         string
	since, last time.Time
}

// observe records err and reports whether it is new.
func (t *trouble) meet(err error, now time.Time) (news bool) {
	text := err.Error()
	news = text != t.why
	if now.Sub(t.last) > troubleLasts {
		t.since, news = now, true
	}
	t.why, t.last = text, now
	return news
}

// now returns the current error and its duration, or "" if there is none.
func (t *trouble) now(now time.Time) (why string, lasts time.Duration) {
	if now.Sub(t.last) > troubleLasts {
		return "", 0
	}
	return t.why, now.Sub(t.since)
}
