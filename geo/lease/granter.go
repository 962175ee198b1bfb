package lease

import "time"

// Granter tracks a voter's grant for one target.
type Granter struct {
	opts   Options
	holder string // empty if unknown
	until  time.Duration
}

// NewGranter returns the Granter of a process that began at started. Earlier grants are unknown, so it assumes one was
// made at that time.
func NewGranter(opts Options, started time.Duration) Granter {
	return Granter{opts: opts, until: started + opts.Wait()}
}

// Grant records that a grant is being sent to holder.
func (g *Granter) Grant(now time.Duration, holder string) {
	g.holder, g.until = holder, max(g.until, now+g.opts.Wait())
}

// Expired reports whether the voter may vote for candidate, because no other node can still hold its grant.
func (g *Granter) Expired(now time.Duration, candidate string) bool {
	return now >= g.until || g.holder == candidate
}

// Remaining returns the remaining time of the grant, and its holder if known.
func (g *Granter) Remaining(now time.Duration) (time.Duration, string) {
	return max(g.until-now, 0), g.holder
}

// Release records that holder has released its lease and stopped serving.
func (g *Granter) Release(now time.Duration, holder string) {
	if g.holder == holder {
		g.until = now
	}
}
