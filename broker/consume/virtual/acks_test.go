package virtual

import (
	"slices"
	"strings"
	"testing"
)

func TestBatchAcknowledgesOnlyItsOwnConsumer(t *testing.T) {
	want := []string{"$JS.ACK.ORDERS@a.billing.1.7.3.99.0", "$JS.ACK.ORDERS@a.billing.2.4.5.99.0"}
	lines := []string{
		want[0],
		"$JS.ACK.ORDERS@a.shipping.1.8.4.99.0",
		"$JS.ACK.ORDERS@a.billing2.1.8.4.99.0",
		"$JS.ACK.PAYMENTS@a.billing.1.8.4.99.0",
		"$JS.ACK.ORDERS@a.billing.PAYMENTS@a.other.1.8.4.99.0", // the newer format, which names the consumer later
		"$JS.ACK.ORDERS@a.billing.1.*.4.99.0",
		"$JS.ACK.ORDERS@a.billing.batch.broker",
		"$JS.API.STREAM.PURGE.ORDERS@a",
		"",
		want[1],
	}
	for _, end := range []string{"", "\n"} {
		got := ackSubjects("$JS.ACK.ORDERS@a.billing.", []byte(strings.Join(lines, "\n")+end))
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
