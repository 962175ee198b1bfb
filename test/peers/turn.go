package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/internal/sys"
)

// A turn is one system's part of a round.
type turn struct {
	session *session
	system  *system
	round   int // from 1; earlier rounds are the warm-up
}

// A workload names a measurement of throughput.
type workload string

func (w workload) rateRow() row {
	return row{label: string(w) + ", messages/s", higherIsBetter: true}
}

func (w workload) cpuRow() row {
	return row{label: string(w) + ", server CPU per message, µs", decimals: 1}
}

func (t turn) record(r row, value float64) {
	if t.round >= 1 {
		t.session.record(t.system, r, value)
	}
}

// throughput runs work, which handles the given number of messages and returns its rate. It records the rate and the
// servers' CPU time under each of the workloads.
func (t turn) throughput(ctx context.Context, messages int, work func() (perSecond float64, err error), workloads ...workload) error {
	var perSecond float64
	cpu, err := t.cpuPerMessage(ctx, string(workloads[0]), messages, func() (err error) {
		perSecond, err = work()
		return err
	})
	if err != nil {
		return err
	}
	for _, w := range workloads {
		t.record(w.rateRow(), perSecond)
		t.record(w.cpuRow(), cpu)
	}
	return nil
}

// publishing is like throughput for a function that does not time itself.
func (t turn) publishing(ctx context.Context, messages int, w workload, publish func() error) error {
	return t.throughput(ctx, messages, func() (float64, error) {
		began := time.Now()
		err := publish()
		return perSecond(messages, time.Since(began)), err
	}, w)
}

func (t turn) recordDuration(ctx context.Context, name string, work func(context.Context) error) error {
	return t.withProfiles(name, func() error {
		began := time.Now()
		if err := work(ctx); err != nil {
			return err
		}
		t.record(row{label: name + ", s", decimals: 2}, time.Since(began).Seconds())
		return nil
	})
}

func (t turn) withProfiles(name string, measure func() error) error {
	profiles, err := t.startProfiles(name)
	if err != nil {
		return err
	}
	err = measure()
	for _, p := range profiles {
		err = cmp.Or(err, p.finish())
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// cpuPerMessage runs work, and returns the microseconds that the servers used for each message until they were idle again.
func (t turn) cpuPerMessage(ctx context.Context, name string, messages int, work func() error) (float64, error) {
	profiles, err := t.startProfiles(name)
	if err != nil {
		return 0, err
	}
	used, err := t.cpuUntilIdle(ctx, work)
	for _, p := range profiles {
		err = errors.Join(err, p.finish())
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", name, err)
	}
	return float64(used.Microseconds()) / float64(messages), nil
}

func (t turn) cpuUntilIdle(ctx context.Context, work func() error) (time.Duration, error) {
	before, err := t.system.cpuTime()
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	if err := t.settle(ctx); err != nil {
		return 0, err
	}
	after, err := t.system.cpuTime()
	return after - before, err
}

// settle waits until the system's deferred work, such as sealing, compiling and writing back the page cache, can no longer
// slow the next measurement.
func (t turn) settle(ctx context.Context) error {
	paused := time.Now().Add(t.system.pause)
	if err := syncFileSystem(t.session.dir); err != nil {
		return err
	}
	sys.Sleep(ctx, time.Until(paused))
	return t.system.awaitIdle(ctx)
}

func perSecond(messages int, took time.Duration) float64 {
	return float64(messages) / took.Seconds()
}
