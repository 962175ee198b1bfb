package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

// Time limits with default settings.
const (
	publishBound  = 5 * time.Second
	takeoverBound = 10 * time.Second
	// backlog is how long consumption is paused before the kill, to leave messages for the failover region.
	backlog = time.Second
	// ackPending is the group's limit of messages in flight.
	ackPending = 1000
	// ackWait is the redelivery timeout, which applies for example when a member's connection moves.
	ackWait = 30 * time.Second
)

// Loss runs the scenario. Missed bounds and losses are in the report. The error is ErrScenario, lab.ErrStuck or
// ctx's.
func Loss(ctx context.Context, cfg LossConfig) (report *LossReport, err error) {
	if err := cfg.fill(); err != nil {
		return nil, err
	}
	d, err := lab.NewDeployment(lab.Options{Topology: lab.Topology{Regions: cfg.Regions}, Program: cfg.Program, Dir: cfg.Dir})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	w := &lossDeployment{cfg: &cfg, Deployment: d}
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	if err := w.command(ctx, "group", "create", lossGroup, "--topic", lab.Topic, "--yes"); err != nil {
		return nil, err
	}
	s := &scenario{lossDeployment: w, lost: cfg.Regions[0], tally: newTally()}
	s.report.Lost = s.lost
	s.report.AllowedTwice = ackPending + cfg.Rate*len(cfg.Regions)
	if err := s.openApps(ctx); err != nil {
		return nil, err
	}
	return &s.report, s.run(ctx)
}

type scenario struct {
	*lossDeployment
	lost   geo.Region
	apps   []*app
	tally  *tally
	report LossReport
}

func (s *scenario) openApps(ctx context.Context) error {
	for i, region := range s.cfg.Regions {
		a, err := newApp(ctx, region, s.clients[i], s.tally)
		if err != nil {
			return err
		}
		s.apps = append(s.apps, a)
	}
	return nil
}

func stream(origin geo.Region) string {
	return geo.CommitLog{Log: lab.Log, Queue: geo.SoleQueue, Origin: origin}.Stream()
}

// run runs the applications, the failure and the recovery.
func (s *scenario) run(ctx context.Context) error {
	working, stopWork := context.WithCancel(ctx)
	stopPublishing := make(chan struct{})
	var publishers, members sync.WaitGroup
	for _, a := range s.apps {
		defer a.conn.Close()
		publishers.Go(func() { a.publish(working, s.cfg.Rate, stopPublishing) })
		for _, origin := range s.cfg.Regions {
			members.Go(func() { a.consume(working, stream(origin)) })
		}
	}
	defer members.Wait()
	defer publishers.Wait()
	defer stopWork()
	s.cfg.logf("%d regions; each application publishes %d messages per second and consumes in the group %s", len(s.apps), s.cfg.Rate, lossGroup)
	if err := s.settle(ctx); err != nil {
		return err
	}
	if err := s.killRegion(ctx); err != nil {
		return err
	}
	s.cfg.logf("%s stays down for %s", s.lost, s.cfg.Away)
	sys.Sleep(ctx, s.cfg.Away)
	if err := s.restartRegion(ctx); err != nil {
		return err
	}
	close(stopPublishing)
	publishers.Wait()
	s.tally.idle(ctx, ackWait+15*time.Second)
	s.tally.count(&s.report)
	return s.compare(ctx)
}

// settle waits until each region has processed its own messages and the first region has joined. A region that has not
// joined is never declared down.
func (s *scenario) settle(ctx context.Context) error {
	var mu sync.Mutex
	seen := map[geo.Region]bool{}
	onDelivery(s.apps, func(w delivery) {
		mu.Lock()
		defer mu.Unlock()
		seen[w.member] = seen[w.member] || w.at.stream == stream(w.member)
	})
	err := lab.Within(ctx, "consumption in all regions", func(context.Context) error {
		mu.Lock()
		defer mu.Unlock()
		for _, region := range s.cfg.Regions {
			if !seen[region] {
				return fmt.Errorf("%s is not being consumed in its own region", stream(region))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.awaitUp(ctx)
}

// awaitUp waits until the first region is declared up.
func (s *scenario) awaitUp(ctx context.Context) error {
	return lab.Within(ctx, fmt.Sprintf("the decision that %s is up", s.lost), func(ctx context.Context) error {
		decision, err := s.decided(ctx)
		if err == nil && decision.State != states.Up {
			err = fmt.Errorf("it is %s: %s", decision.State, decision.Reason)
		}
		return err
	})
}

// killRegion kills the region and waits for the failover.
func (s *scenario) killRegion(ctx context.Context) error {
	left := stream(s.lost)
	for _, a := range s.apps {
		a.paused.Store(&left)
	}
	sys.Sleep(ctx, backlog)
	for _, a := range s.apps {
		a.paused.Store(nil)
	}
	s.Nodes[0].Kill()
	killed := time.Now()
	s.cfg.logf("%s is killed", s.lost)
	published := s.apps[0].nextAck("")
	taken := make(chan time.Time, 1)
	onDelivery(s.apps, func(w delivery) {
		if w.at.stream == left {
			select {
			case taken <- time.Now():
			default:
			}
		}
	})
	if err := s.step(ctx, fmt.Sprintf("%s's application publishes again, in another region", s.lost), killed, publishBound, published); err != nil {
		return err
	}
	return s.step(ctx, fmt.Sprintf("another region consumes the backlog of %s", left), killed, takeoverBound, taken)
}

// restartRegion restarts the region and waits for the failback.
func (s *scenario) restartRegion(ctx context.Context) error {
	home := s.apps[0].nextAck("@" + string(s.lost))
	began := time.Now()
	if err := s.Nodes[0].Launch(); err != nil {
		return err
	}
	s.cfg.logf("%s is restarted", s.lost)
	if err := s.awaitUp(ctx); err != nil {
		return err
	}
	s.record(LossStep{Name: fmt.Sprintf("%s has caught up and is declared up", s.lost), Took: time.Since(began)})
	return s.step(ctx, fmt.Sprintf("%s's application has failed back", s.lost), began, 0, home)
}

// step waits for an event and records how long it took.
func (s *scenario) step(ctx context.Context, name string, since time.Time, bound time.Duration, happened <-chan time.Time) error {
	select {
	case at := <-happened:
		s.record(LossStep{Name: name, Took: at.Sub(since), Bound: bound})
		return nil
	case <-time.After(lab.Timeout):
		return fmt.Errorf("%w: %s: timed out after %s", lab.ErrStuck, name, lab.Timeout)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *scenario) record(step LossStep) {
	s.report.Steps = append(s.report.Steps, step)
	s.cfg.logf("%s: after %s", step.Name, step.Took.Round(time.Millisecond))
}

// compare verifies that all regions have equal logs.
func (s *scenario) compare(ctx context.Context) error {
	began := time.Now()
	err := lab.Within(ctx, "equal logs in all regions", func(context.Context) error { return s.command(ctx, "verify") })
	if err == nil {
		s.record(LossStep{Name: "geomq verify finds all regions equal", Took: time.Since(began)})
	}
	return err
}
