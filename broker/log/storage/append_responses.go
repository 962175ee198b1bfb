package storage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
)

// onResponse handles the server's responses to batches, in order, on the connection's read goroutine.
func (a *Appender) onResponse(m *wire.Msg) {
	if code, description := m.Status(); code == http.StatusServiceUnavailable {
		a.fail(fmt.Errorf("%w: the stream has no leader: %d %s", jsapi.ErrRefused, code, description))
		return
	}
	id, _, _ := bytes.Cut(m.Subject[len(a.inbox)+1:], []byte("."))
	_, digits, _ := bytes.Cut(id, []byte("-"))
	number, ok := jsapi.Decimal(digits)
	if !ok {
		return
	}
	var resp response
	if err := json.Unmarshal(m.Body, &resp); err != nil {
		a.fail(fmt.Errorf("%w: unexpected response %q", jsapi.ErrRefused, jsapi.Shortened(m.Body)))
		return
	}
	if resp.Type != "ack" { // a progress report applies nothing
		if err := a.flush(geo.Offset(resp.Seq)); err != nil {
			a.fail(err)
			return
		}
	}
	applied, err := a.check(number, resp)
	if err != nil {
		a.fail(err)
		return
	}
	if applied > 0 && !a.isSkipping() {
		a.announce(applied)
	}
}

// announce passes the newest applied offset to OnApplied. Acks and direct writes call it from different goroutines, so
// it drops offsets that are out of order.
func (a *Appender) announce(applied geo.Offset) {
	a.notifyMu.Lock()
	defer a.notifyMu.Unlock()
	if applied > a.notified {
		a.notified = applied
		a.onApplied(applied)
	}
}

// watch fails the Appender after ackTimeout without progress. The timer stops while nothing is in flight.
func (a *Appender) watch() {
	a.mu.Lock()
	idle := len(a.batches) == 0
	silence := time.Since(a.progress)
	a.watching = !idle && a.err == nil
	if a.watching {
		a.watchdog.Reset(ackTimeout / 5)
	}
	a.mu.Unlock()
	switch {
	case idle:
	case silence > ackTimeout:
		a.fail(fmt.Errorf("%w: no ack for %v", jsapi.ErrSilent, ackTimeout))
	case silence > ackTimeout/10:
		a.ping()
	}
}
