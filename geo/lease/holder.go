package lease

import (
	"slices"
	"time"
)

// history is the number of recent requests that a Holder remembers.
const history = 64

// Holder tracks a lease on the holder's side.
type Holder struct {
	opts     Options
	last     uint64
	requests [history]request // ring buffer, indexed by request number
	grants   []Grant          // the newest for each voter and configuration
}

type request struct {
	number uint64
	sent   time.Duration
	scope  uint64
}

// Grant is a voter's response to a request.
type Grant struct {
	Voter string
	// ConfigVersion is the version of the voter's configuration.
	ConfigVersion uint64
	// Number identifies the request.
	Number uint64

	sent  time.Duration
	scope uint64
}

// NewHolder returns a Holder without grants.
func NewHolder(opts Options) *Holder { return &Holder{opts: opts} }

// Request records a request that is sent now, and returns its number. scope is an additional value to be granted; a greater
// scope includes all smaller ones.
func (h *Holder) Request(now time.Duration, scope uint64) uint64 {
	h.last++
	h.requests[h.last%history] = request{h.last, now, scope}
	return h.last
}

// Granted records a grant. Grants may be late, duplicated or reordered. Those for forgotten requests are ignored.
func (h *Holder) Granted(g Grant) {
	a := h.requests[g.Number%history]
	if g.Number == 0 || a.number != g.Number {
		return
	}
	g.sent, g.scope = a.sent, a.scope
	h.grants = slices.DeleteFunc(h.grants, func(old Grant) bool { return old.ConfigVersion+1 < g.ConfigVersion })
	at := slices.IndexFunc(h.grants, func(old Grant) bool { return old.Voter == g.Voter && old.ConfigVersion == g.ConfigVersion })
	if at < 0 {
		h.grants = append(h.grants, g)
		return
	}
	old := &h.grants[at]
	old.sent, old.scope = max(old.sent, g.sent), max(old.scope, g.scope)
}

// Quorum reports whether a set of voters is sufficient.
type Quorum func(has func(voter string) bool) bool

// Until returns when the lease that a quorum of one configuration has granted expires, on the holder's clock. It
// returns 0 if no quorum has granted it.
func (h *Holder) Until(under uint64, enough Quorum) time.Duration {
	sent, ok := best(h.grants, under, enough, func(g Grant) time.Duration { return g.sent })
	if !ok {
		return 0
	}
	return sent + h.opts.Length
}

// Scope returns the greatest scope that a quorum has ever granted.
func (h *Holder) Scope(under uint64, enough Quorum) uint64 {
	scope, _ := best(h.grants, under, enough, func(g Grant) uint64 { return g.scope })
	return scope
}

// best returns the greatest value that a quorum has reached.
func best[T ~int64 | ~uint64](grants []Grant, under uint64, enough Quorum, value func(Grant) T) (best T, ok bool) {
	for _, candidate := range grants {
		reached := func(voter string) bool {
			return slices.ContainsFunc(grants, func(g Grant) bool {
				return g.Voter == voter && g.ConfigVersion == under && value(g) >= value(candidate)
			})
		}
		if v := value(candidate); candidate.ConfigVersion == under && (!ok || v > best) && enough(reached) {
			best, ok = v, true
		}
	}
	return best, ok
}
