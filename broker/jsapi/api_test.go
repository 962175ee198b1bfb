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
)

// TestWhatIsAskedDuringAnElectionIsAskedAgain: nobody answers for a cluster that elects who
// keeps its list of streams, not later either. A start that waited for such an answer took
// five seconds.
func TestWhatIsAskedDuringAnElectionIsAskedAgain(t *testing.T) {
	t.Parallel()
	conn := plainServer(t)
	asked, elected := map[string]int{}, false
	if _, err := conn.Subscribe(RawPrefix+">", func(m *nats.Msg) {
		endpoint := strings.TrimPrefix(m.Subject, RawPrefix)
		asked[endpoint]++
		if elected = elected || asked["INFO"] > 1; elected {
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

// TestALoneBrokerIsAskedNoMoreThanItCanAnswer: it answers one question after the other. When
// hundreds of logs asked at once, and again while they waited, nobody got an answer in time.
func TestALoneBrokerIsAskedNoMoreThanItCanAnswer(t *testing.T) {
	t.Parallel()
	const logs, most = 12, 4
	conn := plainServer(t)
	var underWay, peak, asked atomic.Int32
	if _, err := conn.Subscribe(EndpointSubject(">"), func(m *nats.Msg) {
		asked.Add(1)
		peak.Store(max(peak.Load(), underWay.Add(1)))
		time.AfterFunc(Timeout/16, func() { // longer than a cluster's first answer is awaited
			underWay.Add(-1)
			_ = m.Respond([]byte(`{}`))
		})
	}); err != nil {
		t.Fatal(err)
	}
	lone := &Client{Config: Config{Conn: conn, System: conn}, slots: make(chan struct{}, most)}
	var all sync.WaitGroup
	for range logs {
		all.Go(func() {
			if _, err := lone.StreamInfo(t.Context(), "ORDERS"); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if asked.Load() != logs || peak.Load() > most {
		t.Errorf("%d questions for %d logs, %d at once", asked.Load(), logs, peak.Load())
	}
}

// plainServer is a connection to a server without JetStream, whose part a test plays.
func plainServer(t *testing.T) *nats.Conn {
	t.Helper()
	s, err := server.NewServer(&server.Options{DontListen: true, NoLog: true, NoSigs: true})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	conn, err := nats.Connect("", nats.InProcessServer(s))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn
}

// What a busy server refuses for a moment is asked for again, by journals and fences alike.
func TestRefusalsThatPassByAreNoFailure(t *testing.T) {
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

// TestAStartWaitsForItsCluster, however long its machines take, and says so. A broker that is alone, or whose
// storage is shut, has nobody to wait for.
func TestAStartWaitsForItsCluster(t *testing.T) {
	s, err := server.NewServer(&server.Options{DontListen: true, NoLog: true, NoSigs: true, JetStream: true, StoreDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.Shutdown()
	synctest.Test(t, func(t *testing.T) {
		var said strings.Builder
		a := New(Config{Server: func() *server.Server { return s }, Log: slog.New(slog.NewTextHandler(&said, nil))})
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
		if took, err := await(); err != nil || !strings.Contains(said.String(), "waits for journal QUEUES") {
			t.Errorf("after %s: %v; it said %q", took, err, said.String())
		}
		a.Alone = true
		if took, err := await(); !errors.Is(err, ErrNotYet) || took > 2*StartTimeout {
			t.Errorf("alone, after %s: %v", took, err)
		}
		a.Alone = false
		s.DisableJetStream()
		if took, err := await(); !errors.Is(err, ErrNotYet) || took > 2*StartTimeout {
			t.Errorf("without storage, after %s: %v", took, err)
		}
	})
}
