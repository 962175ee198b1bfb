package placement

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/geo/gateway"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
	"geomq/internal/sys"
)

const (
	// balanceInterval is the interval between checks for uneven leadership.
	balanceInterval = 10 * time.Second
	// drainInterval is the interval at which a drained broker transfers leadership that it has regained.
	drainInterval = time.Second
	// drainTimeout limits a drain operation.
	drainTimeout = 30 * time.Second
	// noticeTime is how long a gateway may still send new clients to a drained broker. It polls every second, and by default
	// believes a change after 2 s.
	noticeTime = 3 * time.Second
	// leaveTimeout limits the transfer during shutdown. Other brokers take over the rest a second later.
	leaveTimeout = 15 * time.Second
)

// BalancerDeps are the dependencies of a Balancer.
type BalancerDeps struct {
	*service.Shared
	Readiness logs.Readiness
	Clients   *gateway.Clients
	Decisions peers.Decisions
}

// Balancer transfers the leadership of a node's broker.
type Balancer struct {
	BalancerDeps
	drain drain
}

// NewBalancer returns a Balancer for a node that is not drained.
func NewBalancer(deps BalancerDeps) *Balancer { return &Balancer{BalancerDeps: deps} }

// Drained returns when the drain began, or zero if the broker is not drained.
func (b *Balancer) Drained() time.Time { return b.drain.since() }

// drain is the broker's drain state. The zero value is not drained.
type drain struct {
	mu    sync.Mutex // guards began
	began time.Time
}

func (d *drain) since() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.began
}

// set starts or ends the drain. A drain in progress keeps its start time.
func (d *drain) set(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case !on:
		d.began = time.Time{}
	case d.began.IsZero():
		d.began = time.Now()
	}
}

// The steps of a drain.
const (
	stepLeave = "send clients to other brokers"
	stepLeads = "transfer its leadership"
	stepAgain = "return it to service"
)

// Drain handles an api.DrainRequest.
func (b *Balancer) Drain(ctx context.Context, op api.DrainRequest, report api.Report) (api.Outcome, error) {
	if op.Node != b.Config.Node {
		return api.Outcome{}, fmt.Errorf("%w: this is node %s, not %s; geomq broker ls lists the running nodes", api.ErrElsewhere, b.Config.Node, op.Node)
	}
	if op.Undo {
		return b.undrain(op, report)
	}
	if b.Role.HasStandbys() {
		return api.Outcome{}, fmt.Errorf("%w: %s has a master and slaves, which need no drain: stop %s, and it hands over by itself", api.ErrRefused, b.Config.Region, b.Config.Node)
	}
	fit := b.eligibleLeaders(ctx)
	if len(fit) == 0 {
		return api.Outcome{}, fmt.Errorf("%w: no other broker of %s is ready to take over from %s; nothing was changed", api.ErrRefused, b.Config.Region, b.Config.Node)
	}
	if op.DryRun {
		report(api.Step{Name: stepLeave, State: api.StepPlanned, Note: "gateways move them gracefully"})
		report(api.Step{Name: stepLeads, State: api.StepPlanned})
		text := fmt.Sprintf("%s would hand over its work, and could then be stopped%s", b.Config.Node, b.stopCondition(fit))
		return api.Outcome{Text: text}, nil
	}
	b.drain.set(true)
	report(api.Step{Name: stepLeave, State: api.StepRunning})
	if err := b.awaitClients(ctx); err != nil {
		report(api.Step{Name: stepLeave, State: api.StepFailed, Note: err.Error()})
		return api.Outcome{}, err
	}
	report(api.Step{Name: stepLeave, State: api.StepDone, Note: "clients without a gateway stay until it stops"})
	if err := b.handOver(ctx, fit, report); err != nil {
		report(api.Step{Name: stepLeads, State: api.StepFailed, Note: err.Error()})
		return api.Outcome{}, err
	}
	text := fmt.Sprintf("%s no longer leads anything and may be stopped%s; it returns to service when it is restarted, or with --undo",
		b.Config.Node, b.stopCondition(fit))
	return api.Outcome{Text: text}, nil
}

// awaitClients waits until every gateway has noticed the drain, and has moved its clients.
func (b *Balancer) awaitClients(ctx context.Context) error {
	noticed := b.drain.since().Add(noticeTime)
	waiting, cancel := context.WithTimeout(ctx, gateway.MoveTimeout)
	defer cancel()
	var total gateway.ClientTotal
	sys.Poll(waiting, drainInterval/10, func() bool {
		total = b.Clients.Total()
		current := total.Oldest.IsZero() || total.Oldest.After(noticed)
		moved := current && total.AtNode == 0
		return moved || b.drain.since().IsZero()
	})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case b.drain.since().IsZero():
		return fmt.Errorf("%w: %s was returned to service during its drain", api.ErrRefused, b.Config.Node)
	case total.AtNode > 0:
		return fmt.Errorf("%w: gateways still have %d clients at %s, and keep moving them; see geomq gateway status, and run this command again",
			api.ErrNotReady, total.AtNode, b.Config.Node)
	}
	return nil
}

// stopCondition returns a clause that says when a drained broker may be stopped, or "" if all other brokers are in service.
func (b *Balancer) stopCondition(inService candidates) string {
	others := b.Config.Broker.Brokers - 1
	if len(inService) >= others {
		return ""
	}
	return fmt.Sprintf(" only after geomq broker ls shows all other brokers in service: with %d of %d, %s could lose its quorum",
		len(inService), others, b.Config.Region)
}

func (b *Balancer) undrain(op api.DrainRequest, report api.Report) (api.Outcome, error) {
	if op.DryRun {
		report(api.Step{Name: stepAgain, State: api.StepPlanned})
		return api.Outcome{Text: b.Config.Node + " would return to service"}, nil
	}
	b.drain.set(false)
	report(api.Step{Name: stepAgain, State: api.StepDone})
	return api.Outcome{Text: b.Config.Node + " is back in service; leadership is rebalanced within about a minute"}, nil
}

// handOver retries until the broker leads nothing, because others may still be catching up or electing a leader.
func (b *Balancer) handOver(ctx context.Context, fit candidates, report api.Report) error {
	for deadline := time.Now().Add(drainTimeout); ; {
		err := b.Broker.HandOver(ctx, fit.has, func(done, total int) {
			state := api.StepRunning
			if done == total {
				state = api.StepDone
			}
			report(api.Step{Name: stepLeads, State: state, Done: uint64(done), Total: uint64(total)})
		})
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: %w; gateways still route its clients elsewhere, and it keeps trying", api.ErrNotReady, err)
		}
		if !sys.Sleep(ctx, drainInterval/4) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// Run balances leadership across the region's brokers: a broker that leads clearly more streams than another transfers a few.
// A broker that is drained or has a full disk transfers all.
func (b *Balancer) Run(ctx context.Context) {
	if !b.Role.SharesStreams() {
		return
	}
	for looked := time.Now(); sys.Tick(ctx, drainInterval); {
		drained := !b.drain.since().IsZero() || b.Disk.Refusal() != ""
		if !drained && (time.Since(looked) < balanceInterval || !b.mayRebalance()) {
			continue
		}
		looked = time.Now()
		fit := sync.OnceValue(func() candidates { return b.eligibleLeaders(ctx) }) // lazily, because it fetches their full status
		var err error
		if !drained {
			_, err = b.Broker.Rebalance(ctx, func(node string) bool { return fit().has(node) })
		} else if len(fit()) > 0 {
			err = b.Broker.HandOver(ctx, fit().has, func(int, int) {})
		}
		sys.Task{Name: "transfer leaderships to other brokers"}.Report(ctx, err)
	}
}

// mayRebalance reports whether leaders may change now. A change of the control log's leader would undo a region's drain.
func (b *Balancer) mayRebalance() bool {
	decided, _ := b.Decisions.Now()
	return decided.Of(b.Config.Region).State != states.Draining && b.Readiness.Unready() == nil
}

// Leave transfers leadership before the broker stops, so that others need not wait for a timeout.
func (b *Balancer) Leave() {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	for {
		fit := b.eligibleLeaders(ctx)
		if len(fit) == 0 {
			return // the region is not a cluster, or all its brokers are stopping
		}
		err := b.handOverOnce(ctx, fit)
		if err == nil {
			return
		}
		if !sys.Sleep(ctx, drainInterval/4) {
			b.Log.Info("stopping while this broker is still a leader: others take over in a second", "error", err)
			return
		}
	}
}

// handOverOnce gives up after a third of leaveTimeout, because the other brokers may have stopped meanwhile.
func (b *Balancer) handOverOnce(ctx context.Context, fit candidates) error {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout/3)
	defer cancel()
	return b.Broker.HandOver(ctx, fit.has, func(int, int) {})
}

// candidates is the set of brokers that may become leaders.
type candidates map[string]bool

func (c candidates) has(node string) bool { return c[node] }

// eligibleLeaders returns the other brokers that share this one's streams, are ready, and have free disk space.
func (b *Balancer) eligibleLeaders(ctx context.Context) candidates {
	if !b.Role.SharesStreams() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, drainInterval)
	defer cancel()
	return b.others(ctx, func(node *peers.Client) bool {
		return node.Ready(ctx) == nil && diskIn(ctx, node, api.DiskOK, api.DiskLow)
	})
}

// others returns the region's other reachable nodes that satisfy should.
func (b *Balancer) others(ctx context.Context, should func(*peers.Client) bool) candidates {
	fit := candidates{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, peer := range b.Peers.Of(b.Config.Region) {
		if peer.Name == b.Config.Node || peer.Admin == "" {
			continue
		}
		asking.Go(func() {
			client, err := b.Peers.Client(peer)
			if err != nil {
				return
			}
			defer client.Close()
			if should(client) {
				mu.Lock()
				defer mu.Unlock()
				fit[peer.Name] = true
			}
		})
	}
	asking.Wait()
	return fit
}

// diskIn reports whether a node's disk is in one of the states.
func diskIn(ctx context.Context, node *peers.Client, states ...api.DiskState) bool {
	status, err := node.Status(ctx, api.ScopeLocal)
	return err == nil && !slices.ContainsFunc(status.Disks, func(d api.Disk) bool { return !slices.Contains(states, d.State) })
}

// HasSuccessor reports whether another broker could take over now.
func (b *Balancer) HasSuccessor(ctx context.Context) bool {
	return len(b.eligibleLeaders(ctx)) > 0
}

// SpaceElsewhere reports whether another reachable node of the region has free disk space.
func (b *Balancer) SpaceElsewhere(ctx context.Context) bool {
	return len(b.others(ctx, func(node *peers.Client) bool { return diskIn(ctx, node, api.DiskOK) })) > 0
}
