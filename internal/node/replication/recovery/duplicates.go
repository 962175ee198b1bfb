package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo/control"
	"geomq/geo/gossip"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// DuplicateGuard keeps a node's logs closed while a duplicate process of the node has precedence.
type DuplicateGuard struct {
	*service.Shared
	yieldedTo string // boot ID of the process that this one yields to; used only by the Await methods
}

// NewDuplicateGuard returns a Guard for a node whose logs are still closed.
func NewDuplicateGuard(shared *service.Shared) *DuplicateGuard {
	return &DuplicateGuard{Shared: shared}
}

// uncleanReason is why the logs of a node that yielded need recovery: the other process has written them since, and the
// other regions follow that one.
const uncleanReason = "another process of this node had it open meanwhile"

// prevailing returns the first process to which this one must yield, or nil.
func prevailing(duplicates []gossip.Duplicate) *gossip.Duplicate {
	if at := slices.IndexFunc(duplicates, func(r gossip.Duplicate) bool { return r.Prevails }); at >= 0 {
		return &duplicates[at]
	}
	return nil
}

// AwaitAlone blocks until no other process of this node has precedence. It returns false if ctx is cancelled first.
// After a start, it briefly waits for gossip to reach a node that would know of a duplicate.
func (g *DuplicateGuard) AwaitAlone(ctx context.Context) bool {
	timer := time.NewTimer(logs.StartupWait)
	defer timer.Stop()
	for late := false; ; {
		duplicates, certain, changed := g.Gossip.Duplicates()
		other := prevailing(duplicates)
		if other == nil && (certain || late) {
			g.yieldedTo = ""
			g.Gate.Open(logs.GateDuplicate)
			return ctx.Err() == nil
		}
		if other != nil {
			g.yield(other)
			g.markUnclean() // a log may have been in recovery
			g.Gossip.Closed()
		}
		select {
		case <-changed:
		case <-timer.C:
			late = true
		case <-ctx.Done():
			return false
		}
	}
}

// AwaitSuperseded blocks producers and returns the reason as soon as another process has precedence. It returns nil
// after pause.
func (g *DuplicateGuard) AwaitSuperseded(ctx context.Context, pause time.Duration) error {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		duplicates, _, changed := g.Gossip.Duplicates()
		if other := prevailing(duplicates); other != nil {
			g.yield(other)
			return errors.New(g.Gate.For(logs.GateDuplicate))
		}
		select {
		case <-changed:
		case <-timer.C:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// yield blocks producers and marks the logs as unclean, so that they reopen in a new epoch and entries that only this
// process has move to the ledger.
func (g *DuplicateGuard) yield(other *gossip.Duplicate) {
	if g.yieldedTo == other.Boot {
		return
	}
	g.yieldedTo = other.Boot
	g.Gate.Close(logs.GateDuplicate, fmt.Sprintf("another process of node %s is running at %s, and this one keeps its logs closed until that one exits: stop one of the two", other.Name, other.Admin))
	if err := g.Broker.Block(g.Configured.Topics()); err != nil {
		g.Log.Error("could not block the topics of a duplicate node; closing its logs", "error", err)
	}
	g.markUnclean()
	g.Gossip.Closed()
	g.Log.Error("another process of this node is running: this one keeps its logs closed until that one exits; stop one of the two",
		"admin", other.Admin, "nats", other.NATS, "boot", other.Boot)
}

// markUnclean records that another process may have written the region's logs.
func (g *DuplicateGuard) markUnclean() {
	for _, log := range g.Workers.Logs() {
		if safe, _ := log.DataDir.Marker.TailSafe(log.ID.Stream()); !safe || !log.IsOwn() {
			continue
		}
		if err := log.DataDir.Marker.MarkUnclean(log.ID.Stream(), uncleanReason); err != nil {
			log.Logger.Error("could not record that another process has the log open", "error", err)
		}
	}
}

// Watch reports duplicate processes that have yielded to this one.
func (g *DuplicateGuard) Watch(ctx context.Context) {
	reported := ""
	for {
		duplicates, _, changed := g.Gossip.Duplicates()
		text := ""
		if len(duplicates) > 0 && prevailing(duplicates) == nil {
			text = fmt.Sprintf("another process of node %s is running at %s; it keeps its logs closed: stop one of the two", g.Config.Node, duplicates[0].Admin)
			if text != reported {
				g.Log.Warn("another process of this node is running: it must keep its logs closed; stop one of the two", "admin", duplicates[0].Admin, "nats", duplicates[0].NATS, "boot", duplicates[0].Boot)
			}
		} else if reported != "" && len(duplicates) == 0 {
			text = fmt.Sprintf("node %s no longer has a duplicate process", g.Config.Node)
		}
		if text != "" && text != reported {
			g.Events.Record(control.Record{Kind: control.NodeDuplicate, Key: string(control.NodeDuplicate) + "/" + g.Config.Node, Text: text})
			reported = text
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Show lists the other processes of this node, for the admin API.
func (g *DuplicateGuard) Show() (all []api.Duplicate) {
	duplicates, _, _ := g.Gossip.Duplicates()
	for _, r := range duplicates {
		all = append(all, api.Duplicate{Region: g.Config.Region, Node: g.Config.Node, NATS: r.NATS, Admin: r.Admin, Started: r.Started, Prevails: r.Prevails})
	}
	return all
}
