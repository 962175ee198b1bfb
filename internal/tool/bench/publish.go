package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"geomq/client"
	"geomq/internal/tool/lab"
)

type event struct {
	subject string
	body    []byte
}

// Publish measures one client's publish rate while one replica copies the log, alternating between geomq and a plain
// NATS server with a mirror. A round's time ends at the last acknowledgement. Its CPU time and bytes end when the
// replica has everything, including seals. The round-trip time is cfg.Delays[0]. Each round needs four times the
// events' size on disk. Errors are as for Mirror.
func Publish(ctx context.Context, cfg Config) (*Report, error) {
	return measure(ctx, cfg, openSides, func(r *run) (err error) {
		p := publishing{run: r, replicas: map[side]replica{}}
		if p.events, r.report.MeanBytes, err = loadEvents(r.cfg, 0); err != nil {
			return err
		}
		defer func() {
			for _, rep := range p.replicas {
				err = errors.Join(err, rep.close())
			}
		}()
		delay := r.cfg.Delays[0]
		for _, s := range r.sides {
			dir := filepath.Join(r.dir, s.name()+"-replica")
			if err := os.Mkdir(dir, 0o700); err != nil {
				return err
			}
			if p.replicas[s], err = s.attach(ctx, dir, delay); err != nil {
				return fmt.Errorf("%s: %w", s.name(), err)
			}
		}
		return r.series(delay, func(s side, number int) (Round, error) { return p.round(ctx, s, number) })
	})
}

// loadEvents loads cfg.Events events in advance, so that reading them is not measured. It omits the first skip events.
func loadEvents(cfg *Config, skip int) (all []event, meanBytes float64, err error) {
	var size int
	for e, err := range lab.LoadEvents(cfg.Input, skip+cfg.Events) {
		if err != nil {
			return nil, 0, err
		}
		if skip > 0 {
			skip--
			continue
		}
		size += len(e.Body)
		all = append(all, event{topic + client.Token(e.Key), e.Body})
	}
	return all, float64(size) / float64(len(all)), nil
}

// publishing is one call of Publish.
type publishing struct {
	*run
	events   []event
	loaded   int // the round that events belong to
	replicas map[side]replica
}

// round publishes one round's events. A link's compressor would recognise those of the previous round, so each has its own.
func (p *publishing) round(ctx context.Context, side side, number int) (round Round, err error) {
	if number != p.loaded {
		if p.events, _, err = loadEvents(p.cfg, number*p.cfg.Events); err != nil {
			return round, err
		}
		p.loaded = number
	}
	url, stream := side.producers()
	producer, err := newProducer(url, stream, inFlight)
	if err != nil {
		return round, err
	}
	defer producer.conn.Close()
	runtime.GC()
	stop, err := p.profile(fmt.Sprintf("publish-%s-%d.pprof", side.name(), number))
	if err != nil {
		return round, err
	}
	defer stop()
	before, err := cpuTime()
	if err != nil {
		return round, err
	}
	rep := p.replicas[side]
	wire, began := rep.wire(), time.Now()
	if err := producer.publishAll(ctx, p.events); err != nil {
		return round, err
	}
	took := time.Since(began)
	last := uint64((number + 1) * len(p.events))
	if _, err := await(ctx, rep.clients(), producer.stream, last); err != nil {
		return round, err
	}
	if err := rep.settle(ctx, last); err != nil {
		return round, err
	}
	stop()
	after, err := cpuTime()
	if err != nil {
		return round, err
	}
	return p.figures(side, number, took, after-before, rep.wire()-wire), nil
}
