package dedupe

import (
	"fmt"
	"slices"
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
	var copies Copies
	for _, e := range []*entry.Entry{
		message(1, "a", "orders.created", "x"), message(2, "b", "orders.created", "x"), message(3, "a", "orders.created", "y"), message(4, "a", "orders.created", "x"),
	} {
		if !copies.Want(e) {
			t.Errorf("%d can't have a copy", e.Offset)
		}
	}
	if copies.Want(message(5, "", "orders.created", "x")) {
		t.Error("an entry without an id has a copy")
	}
	for _, c := range []struct {
		in   *entry.Entry
		want []geo.Offset
	}{
		{message(9, "", "orders.created", "x"), nil},
		{message(9, "c", "orders.created", "x"), nil},
		{message(9, "a", "orders.paid", "x"), nil},
		{message(9, "a", "orders.created", "z"), nil},
		{message(9, "a", "orders.created", "x"), []geo.Offset{1, 4}},
		{message(10, "a", "orders.created", "x"), nil},
		{message(11, "a", "orders.created", "y"), []geo.Offset{3}},
	} {
		if got := copies.Find(c.in); !slices.Equal(got, c.want) {
			t.Errorf("%s %s: copies of %v, not %v", c.in.Header, c.in.Subject, got, c.want)
		}
	}
	if copies.Done() {
		t.Error("Done is true while b is still wanted")
	}
	if copies.Find(message(12, "b", "orders.created", "x")); !copies.Done() {
		t.Error("Done is false, want true")
	}
}
