package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/geo/confirm"
	"geomq/internal/testkit/natstest"
)

// restrictedBroker starts a broker with one user, who may publish only to orders.>.
func restrictedBroker(t *testing.T, secure *tls.Config) string {
	t.Helper()
	rights := &server.Permissions{Publish: &server.SubjectPermission{Allow: []string{"orders.>"}}}
	s := natstest.Start(t, &server.Options{
		TLSConfig: secure, TLS: secure != nil, TLSTimeout: 5,
		Users: []*server.User{{Username: "ann", Password: "secret", Permissions: rights}},
	})
	return s.Addr().String()
}

// The errors must also say what to do.
func TestPermanentErrorsFailFast(t *testing.T) {
	t.Parallel()
	address := restrictedBroker(t, nil)
	web := httptest.NewTLSServer(nil)
	defer web.Close()
	untrusted := restrictedBroker(t, &tls.Config{Certificates: web.TLS.Certificates})
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	p := producer(t, ProducerConfig{URL: "ann:secret@" + address, AckTimeout: 200 * time.Millisecond})
	for name, c := range map[string]struct {
		err  func() error
		want error
		text string
	}{
		"a header's name": {func() error {
			_, err := p.Produce(ctx, Message{Subject: "orders.x", Header: map[string][]string{"my trace": {"1"}}})
			return err
		}, ErrHeader, `"my trace"`},
		"a header's name with a slash": {func() error {
			_, err := p.Produce(ctx, Message{Subject: "orders.x", Header: map[string][]string{"X/b": {"1"}}})
			return err
		}, ErrHeader, `"X/b"`},
		"no right to publish": {func() error {
			_, err := p.Produce(ctx, Message{Subject: "invoices.x"})
			return err
		}, ErrDenied, "connect as a user with that permission"},
		"no right to read": {func() error {
			return Follow(ctx, FollowConfig{URL: "ann:secret@" + address, Log: "ORDERS"}, nil)
		}, ErrDenied, "connect as a user with that permission"},
		"another password": {func() error {
			_, err := NewProducer(ctx, ProducerConfig{URL: "nats://ann:wrong@" + address})
			return err
		}, ErrUnreachable, "nats://" + address + ": nats: Authorization Violation; check the user"},
		"an untrusted certificate": {func() error {
			_, err := NewProducer(ctx, ProducerConfig{URL: "tls://ann:secret@" + untrusted})
			return err
		}, ErrUnreachable, "check the client's certificate"},
	} {
		if err := c.err(); !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if ctx.Err() != nil {
		t.Error("something waited until the deadline")
	}
}

// Close unblocks waiting calls, and Confirm does not retry if too few regions hold the log.
func TestProducerDoesNotRetryPermanentFailures(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := b.region()
	_, err := r.nc.Subscribe(confirm.Subject(east.Stream()), func(m *nats.Msg) {
		_ = m.Respond([]byte(`{"error":"ORDERS@us-east is in 1 regions besides its origin, 5 can't confirm an entry","mistaken":true}`))
	})
	if err == nil {
		err = r.nc.Flush()
	}
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	p := producer(t, ProducerConfig{URL: b.url(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if _, err := p.Confirm(ctx, Ack{Stream: east.Stream(), Offset: 1}, 5); !errors.Is(err, ErrUnconfirmed) || !strings.Contains(err.Error(), "in 1 regions") {
		t.Error(err)
	}
	time.AfterFunc(50*time.Millisecond, p.Close)
	if _, err := p.Produce(ctx, Message{Subject: "nobody.takes.it"}); !errors.Is(err, ErrClosed) || ctx.Err() != nil {
		t.Error(err)
	}
	if log.Len() > 0 {
		t.Errorf("a clean shutdown logged: %s", &log)
	}
}
