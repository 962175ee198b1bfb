package mirror

import (
	"container/list"
	"context"
	"sync"
	"time"

	"geomq/geo"
)

const (
	// leastAdmitted is how many links may always wait for one holder's answer.
	leastAdmitted = 8
	// promptWithin is by how much a prompt answer may be later than the quickest. It is well below quickAnswer.
	promptWithin = 200 * time.Millisecond
	// leastTry is for how long a try in vain counts, so that a holder that refuses at once is not tried without
	// rest.
	leastTry = 100 * time.Millisecond
)

// Admission bounds how many links of a node wait for the same holder's answer. Without it a thousand links
// that try together are all answered too late, and all try again. Each prompt answer admits one link more, so
// a long path is filled within a few round trips; each that doesn't come in time halves their number. The zero
// Admission is ready for use, and nil admits everybody.
type Admission struct {
	mu    sync.Mutex // guards lines, and all in them
	lines map[destination]*line
}

// destination is what links wait for. Asks have lines of their own: they take less time than sessions to open.
type destination struct {
	holder geo.Region
	ask    bool
}

// line lasts while some link tries, or waits to.
type line struct {
	trying, most int
	quickest     time.Duration // of its answers; 0 before the first
	waiting      list.List     // of chan struct{}, each closed when it is admitted
}

// try is that of a link that was admitted.
type try struct {
	admission *Admission
	to        destination
	began     time.Time
	over      bool
}

// admit waits until a link may try; the try is to be ended. It fails with ctx.
func (a *Admission) admit(ctx context.Context, to destination) (*try, error) {
	if a == nil {
		return &try{over: true}, nil
	}
	admitted := make(chan struct{})
	a.mu.Lock()
	if a.lines == nil {
		a.lines = map[destination]*line{}
	}
	if a.lines[to] == nil {
		a.lines[to] = &line{most: leastAdmitted}
	}
	l := a.lines[to]
	place := l.waiting.PushBack(admitted)
	a.advance(to)
	a.mu.Unlock()
	select {
	case <-admitted:
		return &try{admission: a, to: to, began: time.Now()}, nil
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-admitted:
		l.trying--
		a.advance(to)
	default:
		l.waiting.Remove(place)
	}
	return nil, ctx.Err()
}

// advance admits those that there is room for. It needs mu.
func (a *Admission) advance(to destination) {
	l := a.lines[to]
	for ; l.trying < l.most && l.waiting.Len() > 0; l.trying++ {
		close(l.waiting.Remove(l.waiting.Front()).(chan struct{}))
	}
	if l.trying == 0 {
		delete(a.lines, to) // the path may be another one next time
	}
}

// end makes room for the next link. Only the first call counts.
func (t *try) end(answered bool) {
	if t.over {
		return
	}
	t.over = true
	a, took := t.admission, time.Since(t.began)
	leave := func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		l := a.lines[t.to]
		if answered && (l.quickest == 0 || took < l.quickest) {
			l.quickest = max(took, 1)
		}
		switch prompt := took <= l.quickest+promptWithin; {
		case prompt && answered && l.waiting.Len() > 0:
			l.most++
		case !prompt && !answered:
			l.most = max(l.most/2, leastAdmitted)
		}
		l.trying--
		a.advance(t.to)
	}
	if answered {
		leave()
		return
	}
	time.AfterFunc(leastTry-took, leave)
}
