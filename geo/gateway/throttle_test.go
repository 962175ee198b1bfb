package gateway

import (
	"bytes"
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// Only publishers to a throttled topic are delayed, even in the middle of a message, and only until the report expires.
func TestPublishersAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b throttleSet
		var passed bytes.Buffer
		h := http.Header{}
		h.Add(ThrottleHeader, Throttle{"orders.>", 100 * time.Millisecond}.String())
		h.Add(ThrottleHeader, "of a later version")
		b.update(Backend{Name: "us-east/2", Region: "us-east"}, parseThrottles(h), time.Now())
		ctx, stop := context.WithCancel(t.Context())
		here := &throttledWriter{Writer: &passed, ctx: ctx, throttles: &b, region: "us-east"}
		elsewhere := &throttledWriter{Writer: &passed, ctx: ctx, throttles: &b, region: "eu-west"}
		for _, c := range []struct {
			to   *throttledWriter
			text string
			want time.Duration
		}{
			{here, "PUB orders.created 5\r\nhel", 100 * time.Millisecond},
			{here, "lo\r\n", 100 * time.Millisecond},
			{here, "PUB $JS.ACK.ORDERS@us-east.BILLING.1 0\r\n\r\n", 0},
			{here, "PING\r\n", 0},
			{here, "hpub orders.created inbox 12 17\r\n", 100 * time.Millisecond},
			{here, "PUB invoices.created 5\r\nhello\r\n", 0},
			{elsewhere, "PUB orders.created 5\r\nhello\r\n", 0},
		} {
			began := time.Now()
			if n, err := c.to.Write([]byte(c.text)); n != len(c.text) || err != nil {
				t.Errorf("%q: %d, %v", c.text, n, err)
			}
			if took := time.Since(began); took != c.want {
				t.Errorf("%q took %s, not %s", c.text, took, c.want)
			}
		}
		publish := []byte("PUB orders.created 0\r\n\r\n")
		began := time.Now()
		time.AfterFunc(time.Millisecond, stop)
		if _, err := here.Write(publish); err == nil || time.Since(began) != time.Millisecond {
			t.Errorf("a connection that ends is held for %s, %v", time.Since(began), err)
		}
		time.Sleep(throttleTTL)
		if hold := b.hold("us-east", "orders.created", time.Now()); hold != 0 {
			t.Errorf("an expired report delays publishers by %s", hold)
		}
	})
}
