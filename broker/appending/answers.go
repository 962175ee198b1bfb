package appending

import (
	"fmt"
	"net/http"

	"geomq/broker/jsapi"
	"geomq/broker/wire"
	"geomq/geo"
)

// onResponse handles the server's responses to batches, in order, on the connection's read goroutine.
func (a *Appender) onAnswer(m *wire.Msg) {
	if code, description := m.Status(); code == http.StatusServiceUnavailable {
		a.fail(a.unheard(code, description))
		return
	}
	number, probed, ok := batchNumber(m.Subject[len(a.inbox)+1:])
	if !ok {
		return
	}
	said, err := parseAnswer(m.Body)
	switch {
	case err != nil || said.Type == "ack": // a progress report applies nothing
	case probed:
		err = a.flush(^geo.Offset(0))
	default:
		err = a.flush(geo.Offset(said.Seq))
	}
	if err != nil {
		a.fail(err)
		return
	}
	judge := a.judge
	if probed {
		judge = a.judgeProbe
	}
	applied, err := judge(number, said)
	if err != nil {
		a.fail(err)
		return
	}
	if applied > 0 && !a.fills() {
		a.announce(applied)
	}
}

// announce passes the newest applied offset to OnApplied. Acks and direct writes call it from different goroutines, so
// it drops offsets that are out of order.
func (a *Appender) announce(applied geo.Offset) {
	a.telling.Lock()
	defer a.telling.Unlock()
	if applied > a.told {
		a.told = applied
		a.tell(applied)
	}
}

// noResponders returns the error for a publish that had no responders. A chained Appender loses its subject when
// another one is opened.
func (a *Appender) unheard(code int, description string) error {
	if a.transport == chained {
		return fmt.Errorf("%w: another Appender took over the subject, or the stream was deleted: %d %s", jsapi.ErrFenced, code, description)
	}
	return fmt.Errorf("%w: the stream has no leader: %d %s", jsapi.ErrRefused, code, description)
}
