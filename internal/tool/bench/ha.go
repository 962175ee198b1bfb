package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/configs"
	"geomq/internal/tool/lab"
)

const (
	// settleTime is the duration of the latency measurement and the pause between failures.
	settleTime = 3 * time.Second
	// pauseTime is how long a master stays suspended.
	pauseTime = 10 * time.Second
)

// HARow has the results for one mode and flush setting.
type HARow struct {
	Mode  configs.Mode
	Flush configs.Flush
	// PerSecond is the maximum rate of acknowledged publishes from one client.
	PerSecond float64
	// Rate is the steady publish rate: HAConfig.Rate, capped at half of PerSecond to avoid queueing.
	Rate int
	// P50 and P99 are ack latencies at Rate without failures.
	P50, P99 time.Duration
	// FirstAcks has, for each failure, the time until a new message was acknowledged in every queue that does not
	// depend on the failed broker.
	FirstAcks []time.Duration
	// AllQueues is the same for all queues. It is longer only in modes where queues wait for their broker.
	AllQueues []time.Duration
	// Failed counts publishes that failed despite the client library's retries.
	Failed int
	// Acked counts acknowledged messages, Lost those missing from the log, and Ledger the lost ones that are in a
	// ledger.
	Acked, Lost, Ledger int
}

// Median returns the median duration, or 0 for none.
func Median(of []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(of))
	if len(sorted) == 0 {
		return 0
	}
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// HA measures every mode with both flush settings. On error it also returns the completed rows. The error is
// ErrConfig, ErrStuck, ctx's or a system error.
func HA(ctx context.Context, cfg HAConfig) ([]HARow, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	var rows []HARow
	for _, s := range setups {
		if len(cfg.Modes) > 0 && !slices.Contains(cfg.Modes, s.mode) {
			continue
		}
		for _, flush := range []configs.Flush{configs.FlushAsync, configs.FlushSync} {
			row, err := measureMode(ctx, &cfg, s, flush)
			if err != nil {
				return rows, fmt.Errorf("mode %s, flush %s: %w", s.mode, flush, err)
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

func measureMode(ctx context.Context, cfg *HAConfig, s setup, flush configs.Flush) (row HARow, err error) {
	row = HARow{Mode: s.mode, Flush: flush}
	logf := func(format string, args ...any) {
		cfg.logf("mode %s, flush %s: %s", s.mode, flush, fmt.Sprintf(format, args...))
	}
	logf("starting %d brokers and a gateway", s.brokers)
	r, err := startRegion(ctx, cfg, s, flush)
	if err != nil {
		return row, err
	}
	defer func() { err = errors.Join(err, r.close()) }()

	row.PerSecond = r.client.burst(ctx, cfg.Burst)
	row.Rate = max(1, min(cfg.Rate, int(row.PerSecond/2)))
	logf("%.0f publishes/s at most, continuing with %d", row.PerSecond, row.Rate)

	stop, done := make(chan struct{}), make(chan struct{})
	publishing, quit := context.WithCancel(ctx)
	defer func() { quit(); <-done }()
	go func() {
		defer close(done)
		r.client.steady(publishing, row.Rate, stop)
	}()
	if row.P50, row.P99, err = r.client.latencies(ctx, row.Rate, settleTime); err != nil {
		return row, err
	}
	logf("acks after %s (p50) and %s (p99)", row.P50.Round(time.Microsecond), row.P99.Round(time.Microsecond))
	for i := range cfg.Kills {
		d, err := r.failMaster(ctx, r.streams[i%len(r.streams)])
		if err != nil {
			return row, err
		}
		row.FirstAcks, row.AllQueues = append(row.FirstAcks, d.first), append(row.AllQueues, d.all)
		logf("master %d of %d, %s, has failed; %s", i+1, cfg.Kills, d.node, d)
	}
	close(stop)
	select {
	case <-done:
	case <-time.After(lab.Timeout):
		return row, fmt.Errorf("%w: publishes are still not acknowledged after %s", ErrStuck, lab.Timeout)
	}
	row.Acked, row.Failed = len(r.client.acked), r.client.tries
	row.Lost, row.Ledger, err = r.countLosses(ctx)
	logf("of %d acknowledged messages the log is missing %d, of which %d are in a ledger", row.Acked, row.Lost, row.Ledger)
	return row, err
}

func sleepFor(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
