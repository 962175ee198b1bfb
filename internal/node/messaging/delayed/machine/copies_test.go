package machine

import (
	"testing"
	"time"

	"geomq/geo/schedule"
)

func TestMessagesAreCopiesOnlyWithinTheWindow(t *testing.T) {
	for _, c := range []struct {
		apart, whenRead, whenDue time.Duration
		linked, discarded        bool
	}{
		{apart: time.Minute, whenRead: time.Hour, whenDue: time.Hour, linked: true, discarded: true},
		{apart: 500 * time.Millisecond, whenRead: time.Second, whenDue: time.Second, linked: true, discarded: true},
		{apart: time.Minute, whenRead: time.Second, whenDue: time.Second},
		{apart: time.Minute, whenRead: time.Hour, whenDue: time.Second, linked: true},
	} {
		window := c.whenRead
		m := Machine{CopyWindow: func() time.Duration { return window }}
		first := noon.Add(900 * time.Millisecond)
		m.Take("us-east", 1, Record{Kind: schedule.Hold, At: first, Due: first, Fingerprint: 1})
		sent := NewRecord(schedule.Sent, Position{"us-east", 1})
		sent.Receipt = Receipt{{Stream: "ORDERS@us-east", Offset: 1}}
		m.Take("us-east", 2, sent)

		second := first.Add(c.apart)
		m.Take("eu-west", 1, Record{Kind: schedule.Hold, At: second, Due: second, Fingerprint: 1})
		linked := len(m.Matches("eu-west", 1, second)) > 0
		window = c.whenDue
		discarded := len(m.Receipts(Position{"eu-west", 1})) > 0
		if linked != c.linked || discarded != c.discarded {
			t.Errorf("%+v: linked is %v, and discarded is %v", c, linked, discarded)
		}
	}
}
