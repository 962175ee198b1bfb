package dedupe

import (
	"fmt"
	"testing"

	"geomq/geo"
	"geomq/geo/entry"
)

func message(offset geo.Offset, id, subject, body string) *entry.Entry {
	e := &entry.Entry{Offset: offset, Subject: []byte(subject), Body: []byte(body)}
	if id != "" {
		e.Header = []byte(fmt.Sprintf("NATS/1.0\r\nTry: %d\r\nNats-Msg-Id: %s\r\n\r\n", offset, id))
	}
	return e
}

func TestCopiesMatchByIDAndContent(t *testing.T) {
	original := message(1, "a", "orders.created", "x")
	last := message(9, "a", "orders.created", "x")
	last.Time = int64(CopyWindow)
	late := message(9, "a", "orders.created", "x")
	late.Time = int64(CopyWindow) + 1
	for _, c := range []struct {
		name string
		a, b *entry.Entry
		want bool
	}{
		{"other headers", original, message(9, "a", "orders.created", "x"), true},
		{"another ID", original, message(9, "c", "orders.created", "x"), false},
		{"one ID", original, message(9, "", "orders.created", "x"), false},
		{"no IDs", message(1, "", "orders.created", "x"), message(9, "", "orders.created", "x"), false},
		{"another subject", original, message(9, "a", "orders.paid", "x"), false},
		{"another body", original, message(9, "a", "orders.created", "z"), false},
		{"at the end of the window", original, last, true},
		{"beyond the window", original, late, false},
	} {
		if AreCopies(c.a, c.b, CopyWindow) != c.want || AreCopies(c.b, c.a, CopyWindow) != c.want {
			t.Errorf("%s: the result is not %t in both orders", c.name, c.want)
		}
	}
}
