package gossip

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"

	"geomq/internal/sys"
)

const (
	// maxConcurrentJoins limits parallel join attempts. They run in parallel so that unresponsive addresses do not
	// delay the others.
	maxConcurrentJoins = 8
	// initialSpeedup divides Rejoin for the first retry of an isolated node. The interval then doubles until it reaches
	// Rejoin.
	initialSpeedup = 16
)

// joinLoop keeps trying seeds and remembered peers that are not alive. Without it, a partition that outlasts
// memberlist's memory of dead nodes would never heal.
func (m *Members) joinLoop(ctx context.Context) {
	defer m.running.Done()
	full := m.cfg.Timing.Rejoin
	pause := full / initialSpeedup
	for {
		err := m.join(ctx)
		m.markJoined()
		switch {
		case !m.alone():
			pause = full
		case pause == full:
			m.logAlone(ctx, err)
		}
		if !sys.Sleep(ctx, jitter(pause, rand.Float64())) {
			return
		}
		pause = min(2*pause, full)
	}
}

// Join replaces the seeds from Config.Join.
func (m *Members) Join(seeds []string) {
	seeds = slices.Clone(seeds)
	m.seeds.Store(&seeds)
}

// join makes one attempt at every target, and returns the joined errors.
func (m *Members) join(ctx context.Context) error {
	targets, err := m.targets(ctx)
	errs := []error{err}
	var mu sync.Mutex
	var running sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentJoins)
	for addr := range targets {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			_, err := m.list.Join([]string{addr.String()})
			if err == nil {
				m.markJoined()
				return
			}
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// targets returns the addresses of seeds and remembered peers, except this node's and those of live members.
func (m *Members) targets(ctx context.Context) (map[netip.AddrPort]struct{}, error) {
	targets := make(map[netip.AddrPort]struct{})
	var errs []error
	for _, seed := range *m.seeds.Load() {
		addrs, err := lookUp(ctx, m.cfg.Resolver, seed)
		errs = append(errs, err)
		for _, addr := range addrs {
			targets[addr] = struct{}{}
		}
	}
	for _, addr := range m.remembered() {
		targets[addr] = struct{}{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, addr := range m.reached {
		delete(targets, addr)
	}
	if own, ok := plainAddr(m.Addr()); ok {
		delete(targets, own)
	}
	return targets, errors.Join(errs...)
}

func (m *Members) remembered() (addrs []netip.AddrPort) {
	m.peersMu.Lock()
	defer m.peersMu.Unlock()
	for _, p := range m.peers.All {
		if addr, ok := plainAddr(p.Addr); ok {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// alone reports whether no other member is alive.
func (m *Members) alone() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for member := range m.reached {
		if member != m.cfg.Self.member() {
			return false
		}
	}
	return true
}

func (m *Members) logAlone(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil {
		return
	}
	m.logs.warn("alone", "no other node is reachable yet; continuing and retrying",
		"join", *m.seeds.Load(), "error", err)
}
