package logadmin

import (
	"testing"

	"geomq/geo/entry"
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
