package admin

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"geomq/geo"
)

const (
	// lagStep is how long one value of a LagCurve stands for, lagSteps how many are kept.
	lagStep  = 30 * time.Second
	lagSteps = 120
	// lagLook is how often lag is looked at: the worst within a step counts.
	lagLook = 5 * time.Second
)

// LagCurve is how far a region was behind another one's logs in the last hour.
type LagCurve struct {
	From geo.Region `json:"from"`
	To   geo.Region `json:"to"`
	// Seconds are the worst lags of each step, the newest last; nil where it was not known. Nodes
	// that were started later have told less.
	Seconds []*float64 `json:"seconds"`
}

// LagHistory is what /api/v1/lags answers.
type LagHistory struct {
	StepSeconds float64    `json:"step_seconds"`
	Curves      []LagCurve `json:"curves"`
}

// Of is the curve of one copy, nil where there is none.
func (h *LagHistory) Of(from, to geo.Region) *LagCurve {
	at := slices.IndexFunc(h.Curves, func(c LagCurve) bool { return c.From == from && c.To == to })
	if at < 0 {
		return nil
	}
	return &h.Curves[at]
}

// lags remembers the lag of the links that a node runs. It is in memory only: after a restart
// the curves begin anew.
type lags struct {
	mu   sync.Mutex // guards what follows
	step time.Time  // when the newest one began
	LagHistory
}

// look takes in how things stand.
func (h *lags) look(now time.Time, copies []DeskCopy) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fresh := now.Sub(h.step) >= lagStep
	if fresh {
		h.step = now
	}
	for i := range h.Curves {
		if c := &h.Curves[i]; fresh {
			c.Seconds = append(c.Seconds, nil)
			c.Seconds = slices.Delete(c.Seconds, 0, max(0, len(c.Seconds)-lagSteps))
		}
	}
	for _, c := range copies {
		if h.Of(c.From, c.To) == nil {
			h.Curves = append(h.Curves, LagCurve{From: c.From, To: c.To, Seconds: []*float64{nil}})
		}
		seconds := h.Of(c.From, c.To).Seconds
		newest := &seconds[len(seconds)-1]
		*newest = later(*newest, c.LagSeconds)
	}
}

// later is the larger of two lags, as far as they are known.
func later(a, b *float64) *float64 {
	if a == nil || b != nil && *b > *a {
		return b
	}
	return a
}

// history is a copy of what is remembered.
func (h *lags) history() LagHistory {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := LagHistory{StepSeconds: lagStep.Seconds(), Curves: []LagCurve{}}
	for _, c := range h.Curves {
		c.Seconds = slices.Clone(c.Seconds)
		all.Curves = append(all.Curves, c)
	}
	return all
}

// with adds what another node remembers: the newest steps stand for the same time.
func (h *LagHistory) with(other LagHistory) {
	for _, c := range other.Curves {
		known := h.Of(c.From, c.To)
		if known == nil {
			h.Curves = append(h.Curves, c)
			continue
		}
		mine, longer := known.Seconds, c.Seconds
		if len(mine) > len(longer) {
			mine, longer = longer, mine
		}
		ahead := len(longer) - len(mine)
		for i := range mine {
			longer[ahead+i] = later(longer[ahead+i], mine[i])
		}
		known.Seconds = longer
	}
}

// watchLags remembers lags until ctx ends.
func (s *Server) watchLags(ctx context.Context) {
	tick := time.NewTicker(lagLook)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			st := Status{Links: s.cfg.Backend.Links()}
			s.lags.look(now, st.Desk().Copies)
		}
	}
}

func (s *Server) serveLags(w http.ResponseWriter, r *http.Request) {
	all := s.lags.history()
	if Scope(r.URL.Query().Get("scope")) == ScopeAll {
		others := slices.DeleteFunc(slices.Clone(s.cfg.Backend.Peers()), func(n Node) bool { return n.Self || !n.Answering })
		for _, other := range askEach(r.Context(), s.cfg.PeerTimeout, others, s.askLags) {
			all.with(other)
		}
	}
	writeJSON(w, http.StatusOK, all)
}

// askLags asks another node. Who doesn't answer in time, or is too old to know, has nothing to add.
func (s *Server) askLags(ctx context.Context, n Node) (told LagHistory) {
	if client, err := newClient(n.Admin, s.peers.of(n.Region)); err == nil {
		told, _ = client.Lags(ctx, ScopeLocal)
	}
	return told
}

// Lags asks how far copies were behind in the last hour: those that the node's own links bring, or all.
func (c *Client) Lags(ctx context.Context, scope Scope) (LagHistory, error) {
	var all LagHistory
	err := c.read(ctx, apiPath+"lags?scope="+string(scope), &all)
	return all, err
}
