package natslink

import (
	"context"
	"net"
	"testing"
	"time"

	"geomq/geo"
)

func TestUnresponsiveBrokerIsDialledLast(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // completes the TCP handshake, and sends nothing
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	address := frozen.Addr().String()
	d := &Dialer{Password: func() string { return "" }, Addresses: func(geo.Region) []string { return []string{address} }}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := d.Dial(ctx, "us-east", nil); err == nil {
		t.Fatal("connected to a frozen broker")
	}
	for range 30 {
		if order := d.order([]string{address, "other"}); order[0] == address {
			t.Fatalf("the next attempt tries %v", order)
		}
	}
}
