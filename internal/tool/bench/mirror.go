package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"time"
)

// side is one system under test: a long-lived origin and a sequence of replicas.
type side interface {
	name() string
	// producers returns the origin's client URL and stream name.
	producers() (url, stream string)
	// attach starts an empty replica, in dir or the side's own directory, with the given round-trip time. It returns
	// once replication has started.
	attach(ctx context.Context, dir string, roundTrip time.Duration) (replica, error)
	close() error
}

// replica is a replica that is catching up.
type replica interface {
	// began returns when replication started.
	began() time.Time
	// wire returns the bytes transferred since then.
	wire() uint64
	// clients returns its client URL.
	clients() string
	// settle waits until neither side has work left for entries up to last.
	settle(ctx context.Context, last uint64) error
	close() error
}

// Mirror measures how fast empty replicas catch up, alternating between geomq and JetStream mirrors. It needs about
// three times the events' size on disk. The error is ErrConfig, ErrStuck, ErrIncomplete, ctx's or a server's.
func Mirror(ctx context.Context, cfg Config) (*Report, error) {
	return measure(ctx, cfg, openSides, func(r *run) (err error) {
		if r.report.MeanBytes, err = load(ctx, r.cfg, r.sides); err != nil {
			return err
		}
		for _, delay := range r.cfg.Delays {
			if err := r.series(delay, func(side side, number int) (Round, error) { return r.round(ctx, side, number, delay) }); err != nil {
				return err
			}
		}
		return nil
	})
}

// measure starts the origins of all sides, calls do, and stops them.
func measure(ctx context.Context, cfg Config, open func(ctx context.Context, dir string) ([]side, error), do func(*run) error) (report *Report, err error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(cfg.Dir, "geomq-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	cfg.logf("starting the origins in %s", dir)
	sides, err := open(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer func() {
		for _, s := range sides {
			err = errors.Join(err, s.close())
		}
	}()
	r := &run{cfg: &cfg, dir: dir, sides: sides, report: Report{Events: cfg.Events}}
	if err := do(r); err != nil {
		return nil, err
	}
	return &r.report, nil
}

func openSides(ctx context.Context, dir string) ([]side, error) {
	g, err := openGeomq(ctx, filepath.Join(dir, Geomq))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", Geomq, err)
	}
	n, err := openNative(ctx, filepath.Join(dir, Native))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", Native, err), g.close())
	}
	return []side{g, n}, nil
}

// run is one call of Mirror or Publish.
type run struct {
	cfg    *Config
	dir    string
	sides  []side
	report Report
}

// series runs all rounds, alternating which side goes first.
func (r *run) series(delay time.Duration, one func(side side, number int) (Round, error)) error {
	s := Series{Delay: delay}
	for number := range r.cfg.Rounds + 1 {
		order := slices.Clone(r.sides)
		if number%2 == 1 {
			slices.Reverse(order)
		}
		for _, side := range order {
			round, err := one(side, number)
			if err != nil {
				return fmt.Errorf("%s, round %d at %s: %w", side.name(), number, delay, err)
			}
			s.Rounds = append(s.Rounds, round)
			r.cfg.logf("%s", describe(&round, delay, r.cfg.Rounds))
		}
	}
	r.report.Series = append(r.report.Series, s)
	return nil
}

func describe(r *Round, delay time.Duration, rounds int) string {
	name := fmt.Sprintf("round %d of %d", r.Number, rounds)
	if r.WarmUp() {
		name = "warming up"
	}
	return fmt.Sprintf("round trip %s, %s: %s %.0f entries/s, %.1f bytes on the wire each, %s of CPU time", delay, name, r.Side, r.PerSecond, r.WirePerEntry, r.Processor.Round(time.Millisecond))
}

// round measures one replica's catch-up and removes the replica.
func (r *run) round(ctx context.Context, side side, number int, delay time.Duration) (round Round, err error) {
	dir := filepath.Join(r.dir, "replica")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return round, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	runtime.GC()
	stop, err := r.profile(fmt.Sprintf("%s-%s-%d.pprof", side.name(), delay, number))
	if err != nil {
		return round, err
	}
	defer stop()
	before, err := cpuTime()
	if err != nil {
		return round, err
	}
	rep, err := side.attach(ctx, dir, delay)
	if err != nil {
		return round, err
	}
	defer func() { err = errors.Join(err, rep.close()) }()
	_, stream := side.producers()
	end, err := await(ctx, rep.clients(), stream, uint64(r.cfg.Events))
	stop()
	if err != nil {
		return round, err
	}
	after, err := cpuTime()
	if err != nil {
		return round, err
	}
	return r.figures(side, number, end.Sub(rep.began()), after-before, rep.wire()), nil
}

func (r *run) figures(side side, number int, took, processor time.Duration, wire uint64) Round {
	n := float64(r.cfg.Events)
	return Round{Side: side.name(), Number: number, Took: took, PerSecond: n / took.Seconds(),
		Processor: processor, WireBytes: wire, WirePerEntry: float64(wire) / n}
}

// profile starts a CPU profile if configured. stop is idempotent.
func (r *run) profile(name string) (stop func(), err error) {
	if r.cfg.Profiles == "" {
		return func() {}, nil
	}
	f, err := os.Create(filepath.Join(r.cfg.Profiles, name))
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		f.Close()
		return nil, err
	}
	return func() {
		pprof.StopCPUProfile()
		f.Close()
	}, nil
}
