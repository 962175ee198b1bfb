package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// Workload runs producers in some regions and readers in all, as plain NATS clients. It keeps one History per origin.
type Workload struct {
	Histories map[string]*History // keyed by origin

	regions  []Region
	traffic  traffic
	clients  map[string]jetstream.JetStream
	producer map[string]*producer
	quit     context.CancelFunc    // ends the readers
	lost     map[string]geo.Ranges // lost offsets by origin; see AllowReportedLoss
	// throttled reduces the publish rate to a sixteenth while the test is not waiting for messages.
	throttled atomic.Bool
}

// StartWorkload starts a producer in each of the origins, or in all regions if none is given. Each publishes rate
// messages per second sequentially, and retries every message until it is acknowledged.
func StartWorkload(t testing.TB, r *Regions, rate int, seed uint64, origins ...string) *Workload {
	t.Helper()
	return startWorkload(t, r, traffic{rate: rate}, seed, origins...)
}

// startWorkload is like StartWorkload, for any traffic. A reader starts from the beginning after each restart, and could not keep up
// with pipelined producers. Their logs are therefore read only at the end.
func startWorkload(t testing.TB, r *Regions, load traffic, seed uint64, origins ...string) *Workload {
	t.Helper()
	w := idleWorkload(t, r, origins...)
	reading, quit := context.WithCancel(t.Context())
	w.quit = quit
	w.traffic = load
	for i, origin := range w.regions {
		h := w.Histories[origin.Name]
		if h == nil {
			continue
		}
		h.Key = lineOf
		for _, region := range w.regions {
			if load.window == 0 {
				go h.Observe(reading, region, stream(origin.Name))
			}
		}
		p := &producer{js: w.clients[origin.Name], history: h, region: origin.Name, throttled: &w.throttled, traffic: load, stop: make(chan struct{}), done: make(chan struct{})}
		p.rng = rand.New(rand.NewPCG(seed, uint64(i)))
		w.producer[origin.Name] = p
		go p.run(t.Context())
	}
	return w
}

// Include adds the copies on more brokers to those that are checked.
func (w *Workload) Include(t testing.TB, brokers ...Region) {
	t.Helper()
	for _, broker := range brokers {
		w.clients[broker.Name] = connect(t, broker)
		w.regions = append(w.regions, broker)
	}
}

// idleWorkload returns a Workload without producers or readers, for tests that run their own.
func idleWorkload(t testing.TB, r *Regions, origins ...string) *Workload {
	t.Helper()
	w := &Workload{
		Histories: map[string]*History{}, regions: r.All(), clients: map[string]jetstream.JetStream{},
		producer: map[string]*producer{}, quit: func() {}, lost: map[string]geo.Ranges{},
	}
	for _, region := range w.regions {
		w.clients[region.Name] = connect(t, region)
		if len(origins) == 0 || slices.Contains(origins, region.Name) {
			w.Histories[region.Name] = NewHistory()
			w.Histories[region.Name].Origin = region.Name
		}
	}
	return w
}

func connect(t testing.TB, region Region) jetstream.JetStream {
	t.Helper()
	nc, err := nats.Connect(region.NATS, region.optionalTLS, nats.MaxReconnects(-1), nats.ReconnectWait(10*time.Millisecond), nats.ReconnectJitter(0, 0),
		nats.RetryOnFailedConnect(true), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := testkit.JetStream(nc)
	if err != nil {
		t.Fatal(err)
	}
	return js
}

func stream(origin string) string { return Log + "@" + origin }

// Finish stops the producers and waits until their last messages are acknowledged. The test fails after timeout.
func (w *Workload) Finish(t testing.TB, timeout time.Duration) {
	t.Helper()
	for _, p := range w.producer {
		if !sys.IsClosed(p.stop) {
			close(p.stop)
		}
	}
	testkit.Await(t, timeout, func(ctx context.Context) error {
		for region, p := range w.producer {
			select {
			case <-p.done:
			case <-ctx.Done():
				return fmt.Errorf("the producer of %s has not finished", region)
			}
		}
		return nil
	})
}

// AckCount is the number of messages acknowledged in all regions.
func (w *Workload) AckCount() int {
	n := 0
	for _, h := range w.Histories {
		n += h.AckCount()
	}
	return n
}

// Ends returns the last offset of each log at its origin.
func (w *Workload) Ends(ctx context.Context) (map[string]uint64, error) {
	ends := map[string]uint64{}
	for origin := range w.Histories {
		end, err := w.end(ctx, origin, origin)
		if err != nil {
			return nil, err
		}
		ends[origin] = end
	}
	return ends, nil
}

func (w *Workload) end(ctx context.Context, region, origin string) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s, err := w.clients[region].Stream(ctx, stream(origin))
	if err != nil {
		return 0, fmt.Errorf("%s in %s: %w", stream(origin), region, err)
	}
	return s.CachedInfo().State.LastSeq, nil
}

// mustEnd returns the last offset of origin's log in a region. It repeats a request that fails.
func (w *Workload) mustEnd(t testing.TB, region, origin string) (end uint64) {
	t.Helper()
	testkit.Await(t, testkit.RequestTimeout, func(ctx context.Context) (err error) {
		end, err = w.end(ctx, region, origin)
		return err
	})
	return end
}

// Reached returns an error if a replica has not reached the given offsets.
func (w *Workload) Reached(ctx context.Context, ends map[string]uint64) error {
	for _, region := range w.regions {
		for origin, want := range ends {
			got, err := w.end(ctx, region.Name, origin)
			if err != nil {
				return err
			}
			if got < want {
				return fmt.Errorf("%s in %s ends at %d, at its origin at %d", stream(origin), region.Name, got, want)
			}
		}
	}
	return nil
}

// RecordDiskLoss records that a region's disk may have lost all writes after since. Call it after the region's readers
// have disconnected and before the region restarts.
func (w *Workload) RecordDiskLoss(region string, since time.Time) {
	for _, h := range w.Histories {
		h.RecordDiskLoss(region, since)
	}
}

// RecordSurvivors records the result of InspectDisk. Everything else on the region's disk counts as lost.
func (w *Workload) RecordSurvivors(region string, logCopies map[string]LogCopy) {
	w.RecordDiskLoss(region, time.Time{})
	for origin, logCopy := range logCopies {
		for _, e := range logCopy.Entries {
			w.Histories[origin].RecordRead(region, e.Offset, e.What)
		}
	}
}

// Check compares the final state of the regions with all reads and acknowledgements.
func (w *Workload) Check(ctx context.Context) error {
	account, err := w.Evaluate(ctx, nil)
	if err == nil && account.Lost.Len() > 0 {
		err = fmt.Errorf("I1: %d acknowledged messages were lost", account.Lost.Len())
	}
	return err
}

// Evaluate is like Check, but tolerates disk faults and returns the fate of the acknowledged messages. ledger holds the
// message IDs in any ledger, by origin and offset.
func (w *Workload) Evaluate(ctx context.Context, ledger map[string]map[uint64]string) (LossSummary, error) {
	w.quit()
	var sum LossSummary
	var errs []error
	for origin, h := range w.Histories {
		logCopies, err := w.readCopies(ctx, origin)
		if err != nil {
			return sum, err
		}
		others := map[string]*History{}
		for name, other := range w.Histories {
			if name != origin {
				others[stream(name)] = other
			}
		}
		account, err := h.Evaluate(logCopies, CheckOptions{Order: positionOf, Producer: w.traffic.sequenceOf, Ledger: ledger[origin], Holes: w.lost[origin], Others: others})
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", stream(origin), err))
		}
		sum.Add(account)
	}
	return sum, errors.Join(errs...)
}

func (w *Workload) readCopies(ctx context.Context, origin string) ([]LogCopy, error) {
	var logCopies []LogCopy
	for _, region := range w.regions {
		var logCopy LogCopy
		err := lab.Until(ctx, time.Minute, func(ctx context.Context) (err error) {
			if logCopy, err = w.Histories[origin].ReadCopy(ctx, region, stream(origin)); err != nil {
				err = fmt.Errorf("read %s in %s (got %d entries): %w", stream(origin), region.Name, len(logCopy.Entries), err)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		logCopies = append(logCopies, logCopy)
	}
	return logCopies, nil
}

// SeenCount is the number of offsets at which readers or producers saw something.
func (w *Workload) SeenCount() int {
	n := 0
	for _, h := range w.Histories {
		n += h.SeenCount()
	}
	return n
}
