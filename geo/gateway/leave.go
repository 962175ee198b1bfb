package gateway

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A graceful close lets the client receive its outstanding acknowledgements: new publishes are held back until the
// backend has answered the earlier ones. Otherwise the client would resend those to another region, which cannot
// deduplicate them.

const (
	// A backend is assumed to have answered everything after a quiet period of quietRTTs round trips, and at least
	// minQuiet.
	leastStill = 20 * time.Millisecond
	stillTrips = 4
	// maxQuietPeriods limits the wait, because deliveries to consumers may never pause. maxDrainWait is an absolute
	// limit, because clients time out.
	longestLeave = 10
	mostLeave    = 2 * time.Second
)

// closeGracefully ends the session between two messages if the client publishes synchronously, and otherwise once the
// backend has been quiet for a while.
func (p *passage) leave(cause Cause, trip time.Duration) {
	still := min(max(leastStill, stillTrips*trip), mostLeave)
	if p.talk.pauses(still, p.done) {
		p.end(cause)
		return
	}
	p.leaving.Store(true)
	for end, heard := time.Now().Add(min(longestLeave*still, mostLeave)), int64(-1); heard != p.heard.Load() && time.Now().Before(end); {
		heard = p.heard.Load()
		select {
		case <-time.After(still):
		case <-p.done:
			return
		}
	}
	p.end(cause)
}

// downstreamWriter forwards data from the backend to the client.
type downstreamWriter struct {
	io.Writer
	passage *passage
}

func (h *downstreamWriter) Write(p []byte) (int, error) {
	n, err := h.Writer.Write(p)
	h.passage.talk.hears(p) // only after the write: the session may be closed as soon as the reply is seen
	h.passage.heard.Add(int64(len(p)))
	return n, err
}

// upstreamWriter forwards data from the client, and holds back publishes during a graceful close.
type held struct {
	io.Writer
	passage *passage
}

func (h *held) Write(p []byte) (int, error) {
	if !h.passage.leaving.Load() {
		h.passage.talk.asks(p)
		return h.Writer.Write(p)
	}
	at := waits(p)
	n, err := h.Writer.Write(p[:at])
	if err == nil && at < len(p) {
		<-h.passage.done
		err = errEnded
	}
	return n, err
}

// replyTracker observes a client before a graceful close, to find out whether it publishes synchronously and whether
// its last publish was answered. The zero value is inactive.
type talk struct {
	followed atomic.Bool
	watched  bool          // observed for one period; owned by awaitIdle
	answered chan struct{} // signalled when the last publish is answered

	mu    sync.Mutex // guards the fields below
	asked bool       // a publish was seen
	reply []byte     // reply subject of the last publish, or nil once answered
	many  bool       // a publish was sent before the previous one was answered
	older bool       // the backend sent data before the first publish, so more replies may follow
}

// awaitIdle returns true when the client is idle or a synchronous publisher has just received a reply, which is the
// safest time to close. It returns false if several publishes are in flight.
func (t *talk) pauses(watch time.Duration, done <-chan struct{}) bool {
	t.followed.Store(true)
	defer t.followed.Store(false)
	for end := time.Now().Add(watch + mostLeave); time.Now().Before(end); {
		var answered <-chan struct{} // nil during the first period
		if t.watched {
			answered = t.answered
		}
		select {
		case <-answered:
		case <-time.After(watch):
		case <-done:
			return true
		}
		t.mu.Lock()
		many, idle := t.many || t.older && !t.asked, t.reply == nil && (t.watched || !t.asked)
		t.mu.Unlock()
		if t.watched = true; many || idle {
			return !many
		}
		select {
		case <-t.answered: // discard a stale signal
		default:
		}
	}
	return false
}

// observeClient inspects data from the client.
func (t *talk) asks(p []byte) {
	if !t.followed.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, at := range messages(p) {
		t.asked, t.many = true, t.many || t.reply != nil
		t.reply = bytes.Clone(p[max(at[4], at[8]):max(at[5], at[9])])
	}
}

// observeBackend inspects data from the backend.
func (t *talk) hears(p []byte) {
	if !t.followed.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.older = t.older || !t.asked
	if t.reply != nil && bytes.Contains(p, t.reply) {
		t.reply = nil
		select {
		case t.answered <- struct{}{}:
		default:
		}
	}
}

// requestLine matches a publish with a reply subject, and captures the subject and the reply subject.
var wanting = regexp.MustCompile(`(?m)^(?:PUB (\S+) (\S+) \d+|HPUB (\S+) (\S+) \d+ \d+)\r$`)

// messages returns the matches of requestLine in p, except JetStream API requests and consumer acknowledgements, whose
// replies may take long.
func messages(p []byte) [][]int {
	return slices.DeleteFunc(wanting.FindAllSubmatchIndex(p, -1), func(at []int) bool {
		return bytes.HasPrefix(p[max(at[2], at[6]):], []byte("$JS."))
	})
}

// holdFrom returns the position of the first publish to hold back, or len(p).
func waits(p []byte) int {
	if all := messages(p); len(all) > 0 {
		return all[0][0]
	}
	return len(p)
}
