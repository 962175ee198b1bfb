package admin

import (
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// strangersKept is for how long it is remembered who came, mostStrangers how many are.
	strangersKept = 24 * time.Hour
	mostStrangers = 1000
)

// strangers are those who came to the API without being users of the users file: people, scripts and gateways
// that would be kept out if the unlisted were refused. The zero strangers is ready.
type strangers struct {
	mu   sync.Mutex // guards what follows
	last map[Visitor]time.Time
}

// note remembers who sent r; refused is why it was turned away, or nil.
func (s *strangers) note(r *http.Request, refused error) {
	v := Visitor{Address: hostOf(r.RemoteAddr), Client: "admin API"}
	v.User, _, _ = r.BasicAuth()
	v.User = v.User[:min(len(v.User), 64)]
	if proven(r) {
		v.Certificate = r.TLS.VerifiedChains[0][0].Subject.String()
	}
	if refused != nil {
		v.Reason = "not a user of the users file, or another password"
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = map[Visitor]time.Time{}
	}
	if len(s.last) >= mostStrangers {
		maps.DeleteFunc(s.last, func(_ Visitor, at time.Time) bool { return now.Sub(at) > time.Hour })
	}
	if _, known := s.last[v]; known || len(s.last) < mostStrangers {
		s.last[v] = now
	}
}

// with adds them to those whom the node's broker has seen; without a users file there are none.
func (s *strangers) with(node []Unlisted, now time.Time) []Unlisted {
	if len(node) == 0 {
		return nil
	}
	node = slices.Clone(node)
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.last, func(_ Visitor, at time.Time) bool { return now.Sub(at) > strangersKept })
	u := &node[0]
	u.Came, u.Refused = slices.Clone(u.Came), slices.Clone(u.Refused)
	for v, at := range s.last {
		to := &u.Came
		if v.Reason != "" {
			to = &u.Refused
		}
		v.Last = at
		*to = append(*to, v)
	}
	newest := func(a, b Visitor) int { return b.Last.Compare(a.Last) }
	slices.SortStableFunc(u.Came, newest)
	slices.SortStableFunc(u.Refused, newest)
	return node
}
