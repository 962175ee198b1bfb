package later

import "time"

// troubleLasts is how long ago trouble may have been met for the last time, and still be told of: what failed is tried
// again sooner. Others may be sent meanwhile.
const troubleLasts = 10 * time.Second

// trouble is why something that is due can't be done.
type trouble struct {
	why         string
	since, last time.Time
}

// meet tells whether err is news.
func (t *trouble) meet(err error, now time.Time) (news bool) {
	text := err.Error()
	news = text != t.why
	if now.Sub(t.last) > troubleLasts {
		t.since, news = now, true
	}
	t.why, t.last = text, now
	return news
}

// now says why something can't be done, and for how long that has been so; nothing where all can.
func (t *trouble) now(now time.Time) (why string, lasts time.Duration) {
	if now.Sub(t.last) > troubleLasts {
		return "", 0
	}
	return t.why, now.Sub(t.since)
}
