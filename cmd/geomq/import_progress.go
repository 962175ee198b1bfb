package main

import (
	"fmt"
	"strings"
	"time"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/tool/importer"
)

const (
	// plainProgressInterval is how often progress is printed if stderr is not a terminal.
	plainProgressInterval = 5 * time.Second
	barLength             = 24
	// etaDelay is how long a phase must run before an ETA is shown.
	etaDelay = time.Second
)

// importBar shows the progress of an import on stderr: a bar on a terminal, a
// line every few seconds elsewhere.
type importBar struct {
	a         *app
	live      *term.Live
	lastShown time.Time
	// phase is the current phase, and since its start time.
	phase importer.Phase
	since time.Time
}

func newImportBar(a *app) *importBar {
	b := &importBar{a: a, lastShown: a.now()}
	if a.err.Terminal {
		b.live = term.NewLive(a.err)
	}
	return b
}

func (b *importBar) show(p importer.Progress) {
	now := b.a.now()
	if p.Phase != b.phase {
		b.phase, b.since = p.Phase, now
	}
	text := progressText(p, now.Sub(b.since), b.live != nil)
	switch {
	case b.live != nil:
		b.live.Show(text)
	case now.Sub(b.lastShown) >= plainProgressInterval:
		b.lastShown = now
		b.a.notice("%s", text)
	}
}

func (b *importBar) clear() {
	if b.live != nil {
		b.live.Clear()
	}
}

// progressText is e.g. "publishing [######······] 52 %  12 MiB of 23 MiB
// 20,411 lines  9,310/s  ETA 1.2 s".
func progressText(p importer.Progress, elapsed time.Duration, withBar bool) string {
	parts := []string{string(p.Phase)}
	if p.Total > 0 && withBar {
		parts[0] += " " + bar(p.Done, p.Total)
	}
	if p.Total > 0 {
		parts = append(parts, fmt.Sprintf("%d %%", 100*min(p.Done, p.Total)/p.Total))
	}
	parts = append(parts, amount(p))
	if p.Phase == importer.Publishing {
		parts = append(parts, plural(p.Lines, "line"), thousands(int(p.Rate))+"/s")
	}
	switch left, ok := remaining(p, elapsed); {
	case p.Waiting > 0:
		parts = append(parts, waitingText(p))
	case ok:
		parts = append(parts, "ETA "+term.Duration(left))
	}
	return strings.Join(parts, "  ")
}

func waitingText(p importer.Progress) string {
	text := "no progress for " + term.Duration(p.Waiting)
	if p.Trouble != nil {
		text += ": " + term.Clean(p.Trouble.Error())
	}
	return text
}

func bar(done, total int64) string {
	full := int(barLength * min(done, total) / total)
	return "[" + strings.Repeat("#", full) + strings.Repeat("·", barLength-full) + "]"
}

// amount formats the progress in the unit of the phase.
func amount(p importer.Progress) string {
	unit := func(n int64) string { return term.Bytes(uint64(max(n, 0))) }
	if p.Phase == importer.Searching {
		unit = func(n int64) string { return thousands(int(n)) }
	}
	if p.Total <= 0 {
		return unit(p.Done)
	}
	return unit(p.Done) + " of " + unit(p.Total)
}

// remaining estimates the time left in the phase from its average rate.
func remaining(p importer.Progress, elapsed time.Duration) (time.Duration, bool) {
	if p.Total <= 0 || p.Done <= 0 || p.Done >= p.Total || elapsed < etaDelay {
		return 0, false
	}
	return time.Duration(float64(elapsed) * float64(p.Total-p.Done) / float64(p.Done)), true
}
