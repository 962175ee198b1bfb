package main

import (
	"fmt"
	"time"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/tool/backup"
)

// backupBar shows the progress of a backup or restore on stderr. It redraws one line on a terminal, and otherwise
// prints a line every few seconds.
type backupBar struct {
	a                  *app
	action             string
	live               *term.Live
	started, lastShown time.Time
}

const redrawInterval = 100 * time.Millisecond

func newBackupBar(a *app, action string) *backupBar {
	b := &backupBar{a: a, action: action, started: a.now(), lastShown: a.now()}
	if a.err.Terminal {
		b.live = term.NewLive(a.err)
	}
	return b
}

func (b *backupBar) show(p backup.Progress) {
	now := b.a.now()
	every := plainProgressInterval
	if b.live != nil {
		every = redrawInterval
	}
	if now.Sub(b.lastShown) < every {
		return
	}
	b.lastShown = now
	total := max(p.Total, p.Messages)
	text := fmt.Sprintf("%s %s: %s of %s messages, %s", b.action, term.Clean(p.Stream), term.Count(p.Messages), term.Count(total), term.Bytes(p.Bytes))
	if p.Total == 0 { // it is unknown
		text = fmt.Sprintf("%s %s: %s messages, %s", b.action, term.Clean(p.Stream), term.Count(p.Messages), term.Bytes(p.Bytes))
	} else if elapsed := now.Sub(b.started); elapsed > etaDelay && p.Messages > 0 {
		text += "  ETA " + term.Duration(time.Duration(float64(elapsed)*float64(total-p.Messages)/float64(p.Messages)))
	}
	if b.live != nil {
		b.live.Show(text)
		return
	}
	b.a.notice("%s", text)
}

func (b *backupBar) clear() {
	if b.live != nil {
		b.live.Clear()
	}
}
