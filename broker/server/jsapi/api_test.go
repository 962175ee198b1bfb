package jsapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/natstest"
)

// A request sent during a meta election is never answered, so waiting for it would delay startup by five seconds.
func TestRequestsAreRetriedDuringElection(t *testing.T) {
	t.Parallel()
	conn := plainServer(t)
	requests, elected := map[string]int{}, false
	if _, err := conn.Subscribe(RawPrefix+">", func(m *nats.Msg) {
		endpoint := strings.TrimPrefix(m.Subject, RawPrefix)
		requests[endpoint]++
		if elected = elected || requests["INFO"] > 1; elected {
			_ = m.Respond([]byte(`{}`))
		}
	}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), Timeout-time.Second)
	defer cancel()
	if err := (&Client{Config: Config{Conn: conn, System: conn}}).Streams(ctx, func(*server.StreamInfo) {}); err != nil {
		t.Error(err)
	}
}

// A standalone broker handles requests serially. If hundreds of logs sent and retried requests at once, all would time
// out.
func TestStandaloneRequestConcurrencyIsLimited(t *testing.T) {
	t.Parallel()
	const logs, limit = 12, 4
	conn := plainServer(t)
	var inFlight, peak, requests atomic.Int32
	if _, err := conn.Subscribe(EndpointSubject(">"), func(m *nats.Msg) {
		requests.Add(1)
		peak.Store(max(peak.Load(), inFlight.Add(1)))
		time.AfterFunc(Timeout/16, func() { // longer than the first attempt's timeout in a cluster
			inFlight.Add(-1)
			_ = m.Respond([]byte(`{}`))
		})
	}); err != nil {
		t.Fatal(err)
	}
	standalone := &Client{Config: Config{Conn: conn, System: conn}, slots: make(chan struct{}, limit)}
	var all sync.WaitGroup
	for range logs {
		all.Go(func() {
			if _, err := standalone.StreamInfo(t.Context(), "ORDERS"); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if requests.Load() != logs || peak.Load() > limit {
		t.Errorf("%d requests for %d logs, %d concurrent", requests.Load(), logs, peak.Load())
	}
}

// plainServer connects to a server without JetStream, whose API the test simulates.
func plainServer(t *testing.T) *nats.Conn {
	t.Helper()
	s := natstest.Start(t, &server.Options{DontListen: true})
	return natstest.Connect(t, s)
}

// Journals and fences rely on retrying a busy server's rejections.
func TestRetryRepeatsTemporaryErrors(t *testing.T) {
	tries := 0
	err := Retry(t.Context(), func() error {
		if tries++; tries < 3 {
			return fmt.Errorf("write: %w", &server.ApiError{Code: 429, ErrCode: 10167, Description: "too many requests"})
		}
		return &server.ApiError{Code: 400, ErrCode: 10054, Description: "message size exceeds maximum allowed"}
	})
	if tries != 3 || !HasCode(err, 10054) {
		t.Errorf("%d tries: %v", tries, err)
	}
}

// Await logs while it waits. A standalone broker, or one with JetStream disabled, gives up.
func TestAwaitWaitsForCluster(t *testing.T) {
	s := natstest.Start(t, &server.Options{DontListen: true, JetStream: true})
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		a := New(Config{Server: func() *server.Server { return s }, Log: slog.New(slog.NewTextHandler(&logged, nil))})
		await := func() (time.Duration, error) {
			began := time.Now()
			err := a.Await(t.Context(), "journal QUEUES", func() error {
				if time.Since(began) < 10*time.Minute {
					return ErrNotYet
				}
				return nil
			})
			return time.Since(began), err
		}
		if took, err := await(); err != nil || !strings.Contains(logged.String(), "waiting for journal QUEUES") {
			t.Errorf("after %s: %v; logged %q", took, err, logged.String())
		}
		a.Standalone = true
		if took, err := await(); !errors.Is(err, ErrNotYet) || took > 2*StartTimeout {
			t.Errorf("alone, after %s: %v", took, err)
		}
		a.Standalone = false
		s.DisableJetStream()
		if took, err := await(); !errors.Is(err, ErrNotYet) || took > 2*StartTimeout {
			t.Errorf("without storage, after %s: %v", took, err)
		}
	})
}
