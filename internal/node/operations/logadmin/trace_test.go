package logadmin

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/testkit/must"
)

func TestTraceMatchesRocketMQIDsWithAnySuffix(t *testing.T) {
	const id = "7F00000100002A9F0000000000000001"
	long := id + id[:24]
	for _, c := range []struct {
		asked, header, stored string
		want                  bool
	}{
		{id, entry.MessageID, id, true},
		{id, entry.MessageID, id + "-0a1b2c3d", true},
		{id, entry.ProducersID, id + "-later", true},
		{long, entry.MessageID, long + "-0a1b2c3d", true},
		{id, entry.MessageID, long + "-0a1b2c3d", false},
		{id[:31], entry.MessageID, id[:31] + "-1", false},
		{id[:20] + "00000a1b0001", entry.MessageID, id[:20] + "00000a1b0001-1", true}, // the Go client mixes cases
		{"order", entry.MessageID, "order-42", false},
	} {
		e := &entry.Entry{Header: []byte("NATS/1.0\r\n" + c.header + ": " + c.stored + "\r\n\r\n")}
		if got := idMatcher(c.asked)(e); got != c.want {
			t.Errorf("%s matches %s %s: %v", c.asked, c.header, c.stored, got)
		}
	}
}

func TestTraceAndSearchFindRareMessagesInALongLog(t *testing.T) {
	const first, last = 7, 12_000
	const id = "0123456789ABCDEF0123456789ABCDEF"
	n := newTestNode(t)
	rare := []geo.Offset{first, 5000, last / 2, last/2 + 1, last/2 + 2, last}
	for offset := geo.Offset(first); offset <= last; offset++ {
		m := &nats.Msg{Subject: "orders.common"}
		if slices.Contains(rare, offset) {
			m = &nats.Msg{Subject: "orders.rare", Header: nats.Header{nats.MsgIdHdr: {fmt.Sprint(id, "-", offset)}}}
		}
		must.Get(n.js.PublishMsgAsync(m, jetstream.WithStallWait(time.Minute)))(t)
	}
	<-n.js.PublishAsyncComplete()

	var found []geo.Offset
	read := 0
	for rest := (&geo.Range{First: 1, Last: last}); rest != nil; {
		page := must.Get(n.svc.Trace(t.Context(), api.TraceQuery{Stream: orders.Stream(), ID: id, Range: *rest}))(t)
		for _, e := range page.Entries {
			found = append(found, e.Offset)
		}
		read += int(page.Read)
		rest = page.Rest
	}
	if !slices.Equal(found, rare) || read != last {
		t.Errorf("the trace has found %d in %d messages", found, read)
	}

	var forwards, backwards []geo.Offset
	for from := geo.Offset(1); from <= last; {
		page := must.Get(n.svc.Messages(t.Context(), api.MessageQuery{Stream: orders.Stream(), Subject: "orders.rare", From: from, Limit: 2}))(t)
		for _, m := range page.Messages {
			forwards = append(forwards, m.Offset)
		}
		from = page.Next
	}
	for before := geo.Offset(last + 1); before > 0; {
		page := must.Get(n.svc.Messages(t.Context(), api.MessageQuery{Stream: orders.Stream(), Subject: "*.rare", Before: before, Limit: 2}))(t)
		for _, m := range slices.Backward(page.Messages) {
			backwards = slices.Insert(backwards, 0, m.Offset)
		}
		before = page.Previous
	}
	if !slices.Equal(forwards, rare) || !slices.Equal(backwards, rare) {
		t.Errorf("the search has found %d forwards, and %d backwards", forwards, backwards)
	}
}
