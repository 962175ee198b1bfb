package apiserver

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
)

const (
	// lagStep is the interval per LagCurve value. lagSteps is the number of values kept.
	lagStep  = 30 * time.Second
	lagSteps = 120
	// lagSampleInterval is how often lag is sampled. Each step keeps its maximum.
	lagSampleInterval = 5 * time.Second
)

// lags records the lag of a node's links. It is not persisted.
type lags struct {
	mu   sync.Mutex // guards the fields below
	step time.Time  // start of the current step
	api.LagHistory
}

// sample records the current lags.
func (l *lags) sample(now time.Time, copies []api.DashboardLinks) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fresh := now.Sub(l.step) >= lagStep
	if fresh {
		l.step = now
	}
	for i := range l.Curves {
		if c := &l.Curves[i]; fresh {
			c.Seconds = append(c.Seconds, nil)
			c.Seconds = slices.Delete(c.Seconds, 0, max(0, len(c.Seconds)-lagSteps))
		}
	}
	for _, c := range copies {
		if l.Of(c.From, c.To) == nil {
			l.Curves = append(l.Curves, api.LagCurve{From: c.From, To: c.To, Seconds: []*float64{nil}})
		}
		seconds := l.Of(c.From, c.To).Seconds
		newest := &seconds[len(seconds)-1]
		*newest = assess.MaxLag(*newest, c.LagSeconds)
	}
}

// history returns a copy of the recorded lags.
func (l *lags) history() api.LagHistory {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := api.LagHistory{StepSeconds: lagStep.Seconds(), Curves: []api.LagCurve{}}
	for _, c := range l.Curves {
		c.Seconds = slices.Clone(c.Seconds)
		all.Curves = append(all.Curves, c)
	}
	return all
}

// mergeLags adds another node's history to h, aligning the newest steps.
func mergeLags(h *api.LagHistory, other api.LagHistory) {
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
			longer[ahead+i] = assess.MaxLag(longer[ahead+i], mine[i])
		}
		known.Seconds = longer
	}
}

// watchLags samples lags until ctx is cancelled.
func (s *Server) watchLags(ctx context.Context) {
	tick := time.NewTicker(lagSampleInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			st := api.Status{Links: s.cfg.Backend.Links()}
			s.lags.sample(now, st.Dashboard().Copies)
		}
	}
}

func (s *Server) serveLags(w http.ResponseWriter, r *http.Request) {
	all := s.lags.history()
	if api.Scope(r.URL.Query().Get("scope")) == api.ScopeAll {
		others := slices.DeleteFunc(slices.Clone(s.cfg.Backend.Peers()), func(n api.Node) bool { return n.Self || !n.Answering })
		for _, other := range queryAll(r.Context(), s.cfg.peerTimeoutFor(0), others, s.queryLags) {
			mergeLags(&all, other)
		}
	}
	api.WriteJSON(w, http.StatusOK, all)
}

// queryLags returns another node's history, which is empty if the node times out or is too old.
func (s *Server) queryLags(ctx context.Context, n api.Node) (result api.LagHistory) {
	if client, err := s.peers.client(n); err == nil {
		result, _ = client.Lags(ctx, api.ScopeLocal)
	}
	return result
}
