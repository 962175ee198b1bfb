package main

import (
	"time"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
)

// operationProgress shows the current step of an operation on stderr. It redraws one line on a terminal, and otherwise
// prints a line every few seconds.
type operationProgress struct {
	a         *app
	live      *term.Live
	lastShown time.Time
}

func newOperationProgress(a *app) *operationProgress {
	p := &operationProgress{a: a, lastShown: a.now()}
	if a.err.Terminal {
		p.live = term.NewLive(a.err)
	}
	return p
}

func (p *operationProgress) show(s api.Step) {
	if s.State == api.StepPlanned || s.Feature != "" {
		return
	}
	text := term.Clean(s.Name) + ": " + string(s.State)
	if s.Total > 0 {
		text += ", " + stepCount(s)
	}
	if s.State == api.StepRunning && s.Note != "" {
		text += "; " + term.Clean(s.Note)
	}
	now := p.a.now()
	switch {
	case p.live != nil:
		p.live.Show(text)
	case now.Sub(p.lastShown) >= plainProgressInterval:
		p.lastShown = now
		p.a.notice("%s", text)
	}
}

func (p *operationProgress) clear() {
	if p.live != nil {
		p.live.Clear()
	}
}
