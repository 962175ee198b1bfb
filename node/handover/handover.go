package handover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo/gossip"
	"geomq/geo/sleep"
	"geomq/node/space"
)

const (
	// sharePause is how often a broker looks whether it leads more than others.
	sharePause = 10 * time.Second
	// leavePause is how often one that is drained hands over what came back to it.
	leavePause = time.Second
	// drainPatience bounds how long an order to drain tries.
	drainPatience = 30 * time.Second
	// leadPatience bounds how long a node that stops hands over its leads: what is left
	// is taken from it a second later.
	leadPatience = 3 * time.Second
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config *configs.Config
	Broker *broker.Broker
	Disk   *space.Space
	Log    *slog.Logger
	// Nodes are those of the region that are heard of, this one too.
	Nodes func() []gossip.Node
	// Ask reaches the admin API of another one.
	Ask func(gossip.Node) (*admin.Client, error)
	// Unready says which of the node's own logs are not open, or nothing.
	Unready func() error
}

// Keeper hands over what a node's broker leads. It implements admin.Drainer.
type Keeper struct {
	Deps
	drain drain
}

// New is the Keeper of a node that is not drained.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps} }

// Drained is since when the broker has been drained; zero: it works.
func (k *Keeper) Drained() time.Time { return k.drain.since() }

// drain says whether the node's broker is being drained. The zero drain says no.
type drain struct {
	mu    sync.Mutex // guards what follows
	began time.Time
}

func (d *drain) since() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.began
}

// set begins or ends it; one that has begun keeps its time.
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
	stepLeads = "hand over what it leads"
	stepAgain = "let it work again"
)

// Drain implements admin.Drainer.
func (k *Keeper) Drain(ctx context.Context, order admin.DrainOrder, report admin.Report) (admin.Outcome, error) {
	if order.Node != k.Config.Node {
		return admin.Outcome{}, fmt.Errorf("%w: this is node %s, not %s; geomq broker ls lists those that run", admin.ErrElsewhere, k.Config.Node, order.Node)
	}
	if order.Undo {
		return k.undrain(order, report)
	}
	fit := k.fitToLead(ctx)
	if !k.Config.Broker.Clustered() || len(fit) == 0 {
		return admin.Outcome{}, fmt.Errorf("%w: no other broker of %s is ready to take over from %s; nothing was changed", admin.ErrRefused, k.Config.Region, k.Config.Node)
	}
	if order.DryRun {
		report(admin.Step{Name: stepLeave, State: admin.StepPlanned, Note: "gateways do so gently"})
		report(admin.Step{Name: stepLeads, State: admin.StepPlanned})
		return admin.Outcome{Text: fmt.Sprintf("%s would hand over to %d other brokers", k.Config.Node, len(fit))}, nil
	}
	k.drain.set(true)
	report(admin.Step{Name: stepLeave, State: admin.StepDone, Note: "gateways do so gently, from now on"})
	if err := k.handOver(ctx, fit, report); err != nil {
		report(admin.Step{Name: stepLeads, State: admin.StepFailed, Note: err.Error()})
		return admin.Outcome{}, err
	}
	return admin.Outcome{Text: fmt.Sprintf("%s leads nothing any more and may be stopped; it works again once it is started, or with --undo", k.Config.Node)}, nil
}

func (k *Keeper) undrain(order admin.DrainOrder, report admin.Report) (admin.Outcome, error) {
	if order.DryRun {
		report(admin.Step{Name: stepAgain, State: admin.StepPlanned})
		return admin.Outcome{Text: k.Config.Node + " would work again"}, nil
	}
	k.drain.set(false)
	report(admin.Step{Name: stepAgain, State: admin.StepDone})
	return admin.Outcome{Text: k.Config.Node + " works again; it gets its share of leads within a minute or so"}, nil
}

// handOver tries until the broker leads nothing, since others may still be catching
// up, or elect somebody themselves.
func (k *Keeper) handOver(ctx context.Context, fit fitness, report admin.Report) error {
	for late := time.Now().Add(drainPatience); ; {
		err := k.Broker.HandOver(ctx, fit.has, func(done, total int) {
			state := admin.StepRunning
			if done == total {
				state = admin.StepDone
			}
			report(admin.Step{Name: stepLeads, State: state, Done: uint64(done), Total: uint64(total)})
		})
		if err == nil {
			return nil
		}
		if time.Now().After(late) {
			return fmt.Errorf("%w: %w; gateways send its clients elsewhere all the same, and it goes on trying", admin.ErrNotReady, err)
		}
		if !sleep.For(ctx, leavePause/4) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// Share keeps leads spread evenly over the region's brokers: one that has two
// more than another gives it one. While it is drained, or its disk is full, it gives
// away all it gets.
func (k *Keeper) Share(ctx context.Context) {
	if !k.Config.Broker.Clustered() {
		return
	}
	for looked := time.Now(); sleep.For(ctx, leavePause); {
		drained := !k.drain.since().IsZero() || k.Disk.Refusal() != ""
		if !drained && (time.Since(looked) < sharePause || k.Unready() != nil) {
			continue
		}
		looked = time.Now()
		fit := sync.OnceValue(func() fitness { return k.fitToLead(ctx) }) // which takes their whole status
		var err error
		if !drained {
			_, err = k.Broker.EvenOut(ctx, func(node string) bool { return fit().has(node) })
		} else if len(fit()) > 0 {
			err = k.Broker.HandOver(ctx, fit().has, func(int, int) {})
		}
		if err != nil && ctx.Err() == nil {
			k.Log.Debug("could not hand over a lead, trying again", "error", err)
		}
	}
}

// Leave hands over what the broker leads before it stops: others would notice
// only by its silence.
func (k *Keeper) Leave() {
	if !k.Config.Broker.Clustered() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), leadPatience)
	defer cancel()
	fit := k.fitToLead(ctx)
	if len(fit) == 0 {
		return // the whole region stops
	}
	if err := k.Broker.HandOver(ctx, fit.has, func(int, int) {}); err != nil {
		k.Log.Info("stopping while this broker still leads something: others take it over in a second", "error", err)
	}
}

// fitness are the brokers that may be given a lead.
type fitness map[string]bool

func (f fitness) has(node string) bool { return f[node] }

// fitToLead are the other brokers of the region whose nodes say that they are ready,
// and have room on their disks.
func (k *Keeper) fitToLead(ctx context.Context) fitness {
	ctx, cancel := context.WithTimeout(ctx, leavePause)
	defer cancel()
	return k.others(ctx, func(node *admin.Client) bool {
		return node.Ready(ctx) == nil && hasRoom(ctx, node, admin.DiskOK, admin.DiskLow)
	})
}

// others are the other nodes of the region that answer and are as they should be.
func (k *Keeper) others(ctx context.Context, should func(*admin.Client) bool) fitness {
	fit := fitness{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, peer := range k.Nodes() {
		if peer.Name == k.Config.Node || peer.Admin == "" {
			continue
		}
		asking.Go(func() {
			client, err := k.Ask(peer)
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

// hasRoom tells whether a node's disk is in one of these states.
func hasRoom(ctx context.Context, node *admin.Client, states ...admin.DiskState) bool {
	status, err := node.Status(ctx, admin.ScopeLocal)
	return err == nil && !slices.ContainsFunc(status.Disks, func(d admin.Disk) bool { return !slices.Contains(states, d.State) })
}

// Possible tells whether another broker could take over now.
func (k *Keeper) Possible(ctx context.Context) bool {
	return k.Config.Broker.Clustered() && len(k.fitToLead(ctx)) > 0
}

// RoomElsewhere tells whether another node of the region answers, and has room on its disk.
func (k *Keeper) RoomElsewhere(ctx context.Context) bool {
	return len(k.others(ctx, func(node *admin.Client) bool { return hasRoom(ctx, node, admin.DiskOK) })) > 0
}
