package storage

import (
	"fmt"
	"net/http"

	"geomq/geo"
	"geomq/internal/broker/jsapi"
	"geomq/internal/broker/wire"
)

// onResponse handles the server's responses to batches, in order, on the connection's read goroutine.
func (a *Appender) onResponse(m *wire.Msg) {
	if code, description := m.Status(); code == http.StatusServiceUnavailable {
		a.fail(a.noResponders(code, description))
		return
	}
	number, probed, ok := batchNumber(m.Subject[len(a.inbox)+1:])
	if !ok {
		return
	}
	resp, err := parseResponse(m.Body)
	switch {
	case err != nil || resp.Type == "ack": // a progress report applies nothing
	case probed:
		err = a.flush(^geo.Offset(0))
	default:
		err = a.flush(geo.Offset(resp.Seq))
	}
	if err != nil {
		a.fail(err)
		return
	}
	check := a.check
	if probed {
		check = a.checkProbe
	}
	applied, err := check(number, resp)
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

// noResponders returns the error for a publish that had no responders. A chained Appender loses its subject when
// another one is opened.
func (a *Appender) noResponders(code int, description string) error {
	if a.transport == chained {
		return fmt.Errorf("%w: another Appender took over the subject, or the stream was deleted: %d %s", jsapi.ErrFenced, code, description)
	}
	return fmt.Errorf("%w: the stream has no leader: %d %s", jsapi.ErrRefused, code, description)
}
