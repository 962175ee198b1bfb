package rivals

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo/control"
	"geomq/geo/gossip"
	"geomq/node/gate"
	"geomq/node/logs"
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config *configs.Config
	Gate   *gate.Gate // of the region
	Log    *slog.Logger
	// Members says who else runs.
	Members func() *gossip.Members
	// Logs are all that the node has.
	Logs func() []*logs.Log
	// Shut keeps producers out of the broker at once.
	Shut func() error
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})
}

// Keeper has a node's logs closed while another process of the node is to have them.
type Keeper struct {
	Deps
	yields string // the boot of the process that this one gives way to; of who awaits
}

// New is the Keeper of a node whose logs are closed yet.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps} }

// doubt is why the logs of a node that gave way can't go on as they are: the other
// process has written them since, and the other regions go by that.
const doubt = "another process of this node had it open meanwhile"

// prevailing is the first to which this process has to give way.
func prevailing(rivals []gossip.Rival) *gossip.Rival {
	if at := slices.IndexFunc(rivals, func(r gossip.Rival) bool { return r.Prevails }); at >= 0 {
		return &rivals[at]
	}
	return nil
}

// AwaitAlone returns when no other process of this node is to have the logs open; it is
// false where ctx ended before. Who has just started waits a moment until gossip has found
// somebody who knows.
func (k *Keeper) AwaitAlone(ctx context.Context) bool {
	timer := time.NewTimer(logs.AskWait)
	defer timer.Stop()
	for late := false; ; {
		rivals, sure, changed := k.Members().Rivals()
		other := prevailing(rivals)
		if other == nil && (sure || late) {
			k.yields = ""
			k.Gate.Open(gate.Rival)
			return ctx.Err() == nil
		}
		if other != nil {
			k.giveWay(other)
			k.doubtOwn() // a log may have been on its way to be opened
			k.Members().Closed()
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

// AwaitOutdone returns why this node's logs have to be closed as soon as that is so, with
// producers refused, and nil after a pause.
func (k *Keeper) AwaitOutdone(ctx context.Context, pause time.Duration) error {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		rivals, _, changed := k.Members().Rivals()
		if other := prevailing(rivals); other != nil {
			k.giveWay(other)
			return errors.New(k.Gate.For(gate.Rival))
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

// giveWay keeps producers out, and has the logs opened in a new epoch when they are opened
// again: what only this process has goes to its ledger then.
func (k *Keeper) giveWay(other *gossip.Rival) {
	if k.yields == other.Boot {
		return
	}
	k.yields = other.Boot
	k.Gate.Close(gate.Rival, fmt.Sprintf("another process of node %s runs at %s, and this one keeps its logs closed until that has ended: stop one of the two", other.Name, other.Admin))
	if err := k.Shut(); err != nil {
		k.Log.Error("could not shut the topics of a node that runs twice; its logs are being closed", "error", err)
	}
	k.doubtOwn()
	k.Members().Closed()
	k.Log.Error("another process of this node runs: this one keeps its logs closed until that has ended; stop one of the two",
		"admin", other.Admin, "nats", other.NATS, "boot", other.Boot)
}

// doubtOwn writes down that others may have written the region's logs meanwhile.
func (k *Keeper) doubtOwn() {
	for _, log := range k.Logs() {
		if safe, _ := log.Folder.Mark.TailSafe(log.ID.Stream()); !safe || !log.IsOwn() {
			continue
		}
		if err := log.Folder.Mark.Doubt(log.ID.Stream(), doubt); err != nil {
			log.Logger.Error("could not write down that another process has the log open", "error", err)
		}
	}
}

// Watch tells of processes that keep their logs closed for this one's sake.
func (k *Keeper) Watch(ctx context.Context) {
	told := ""
	for {
		rivals, _, changed := k.Members().Rivals()
		text := ""
		if len(rivals) > 0 && prevailing(rivals) == nil {
			text = fmt.Sprintf("another process of node %s runs at %s; it keeps its logs closed: stop one of the two", k.Config.Node, rivals[0].Admin)
			if text != told {
				k.Log.Warn("another process of this node runs: it has to keep its logs closed; stop one of the two", "admin", rivals[0].Admin, "nats", rivals[0].NATS, "boot", rivals[0].Boot)
			}
		} else if told != "" && len(rivals) == 0 {
			text = fmt.Sprintf("node %s runs once again", k.Config.Node)
		}
		if text != "" && text != told {
			k.Record(control.Record{Kind: control.NodeTwin, Key: string(control.NodeTwin) + "/" + k.Config.Node, Text: text})
			told = text
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Show lists the other processes of this node, for the admin API.
func (k *Keeper) Show() (all []admin.Twin) {
	rivals, _, _ := k.Members().Rivals()
	for _, r := range rivals {
		all = append(all, admin.Twin{Region: k.Config.Region, Node: k.Config.Node, NATS: r.NATS, Admin: r.Admin, Started: r.Started, Prevails: r.Prevails})
	}
	return all
}
