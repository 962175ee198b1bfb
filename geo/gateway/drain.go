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
	minQuiet  = 20 * time.Millisecond
	quietRTTs = 4
	// maxQuietPeriods limits the wait, because deliveries to consumers may never pause. maxDrainWait is an absolute
	// limit, because clients time out.
	maxQuietPeriods = 10
	maxDrainWait    = 2 * time.Second
)

// closeGracefully ends the session between two messages if the client publishes synchronously, and otherwise once the
// backend has been quiet for a while.
func (p *session) closeGracefully(cause Cause, rtt time.Duration) {
	quiet := min(max(minQuiet, quietRTTs*rtt), maxDrainWait)
	if p.replies.awaitIdle(quiet, p.done) {
		p.end(cause)
		return
	}
	p.leaving.Store(true)
	for end, received := time.Now().Add(min(maxQuietPeriods*quiet, maxDrainWait)), int64(-1); received != p.backendBytes.Load() && time.Now().Before(end); {
		received = p.backendBytes.Load()
		select {
		case <-time.After(quiet):
		case <-p.done:
			return
		}
	}
	p.end(cause)
}

// downstreamWriter forwards data from the backend to the client.
type downstreamWriter struct {
	io.Writer
	session *session
}

func (h *downstreamWriter) Write(p []byte) (int, error) {
	n, err := h.Writer.Write(p)
	h.session.replies.observeBackend(p) // only after the write: the session may be closed as soon as the reply is seen
	h.session.backendBytes.Add(int64(len(p)))
	return n, err
}

// upstreamWriter forwards data from the client, and holds back publishes during a graceful close.
type upstreamWriter struct {
	io.Writer
	session *session
}

func (h *upstreamWriter) Write(p []byte) (int, error) {
	if !h.session.leaving.Load() {
		h.session.replies.observeClient(p)
		return h.Writer.Write(p)
	}
	at := holdFrom(p)
	n, err := h.Writer.Write(p[:at])
	if err == nil && at < len(p) {
		<-h.session.done
		err = errEnded
	}
	return n, err
}

// replyTracker observes a client before a graceful close, to find out whether it publishes synchronously and whether
// its last publish was answered. The zero value is inactive.
type replyTracker struct {
	active   atomic.Bool
	watched  bool          // observed for one period; owned by awaitIdle
	answered chan struct{} // signalled when the last publish is answered

	mu        sync.Mutex // guards the fields below
	asked     bool       // a publish was seen
	reply     []byte     // reply subject of the last publish, or nil once answered
	pipelined bool       // a publish was sent before the previous one was answered
	older     bool       // the backend sent data before the first publish, so more replies may follow
}

// awaitIdle returns true when the client is idle or a synchronous publisher has just received a reply, which is the
// safest time to close. It returns false if several publishes are in flight.
func (t *replyTracker) awaitIdle(watch time.Duration, done <-chan struct{}) bool {
	t.active.Store(true)
	defer t.active.Store(false)
	for end := time.Now().Add(watch + maxDrainWait); time.Now().Before(end); {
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
		pipelined, idle := t.pipelined || t.older && !t.asked, t.reply == nil && (t.watched || !t.asked)
		t.mu.Unlock()
		if t.watched = true; pipelined || idle {
			return !pipelined
		}
		select {
		case <-t.answered: // discard a stale signal
		default:
		}
	}
	return false
}

// observeClient inspects data from the client.
func (t *replyTracker) observeClient(p []byte) {
	if !t.active.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, at := range messages(p) {
		t.asked, t.pipelined = true, t.pipelined || t.reply != nil
		t.reply = bytes.Clone(p[max(at[4], at[8]):max(at[5], at[9])])
	}
}

// observeBackend inspects data from the backend.
func (t *replyTracker) observeBackend(p []byte) {
	if !t.active.Load() {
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
var requestLine = regexp.MustCompile(`(?m)^(?:PUB (\S+) (\S+) \d+|HPUB (\S+) (\S+) \d+ \d+)\r$`)

// messages returns the matches of requestLine in p, except JetStream API requests and consumer acknowledgements, whose
// replies may take long.
func messages(p []byte) [][]int {
	return slices.DeleteFunc(requestLine.FindAllSubmatchIndex(p, -1), func(at []int) bool {
		return bytes.HasPrefix(p[max(at[2], at[6]):], []byte("$JS."))
	})
}

// holdFrom returns the position of the first publish to hold back, or len(p).
func holdFrom(p []byte) int {
	if all := messages(p); len(all) > 0 {
		return all[0][0]
	}
	return len(p)
}
