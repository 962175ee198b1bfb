package status

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/node/gate"
	"geomq/node/lead"
	"geomq/node/logs"
)

// patience bounds how long the own broker may take to list its logs, failingPatience
// how long one may that refuses writes: it may not run at all, and whoever asks for this
// node's status gives up after two seconds.
const (
	patience        = 2 * time.Second
	failingPatience = 500 * time.Millisecond
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Logs    logs.Configured
	Boot    string
	Broker  *broker.Broker
	Records *logs.Records
	Lead    lead.Part
	Gate    *gate.Gate

	// Held are all logs that the node works on.
	Held func() []*Log
	// Members are the nodes that gossip sees; nil before that has begun.
	Members func() *gossip.Members
	// Gone tells whether a region was taken out of the deployment, Standings what else is decided
	// about regions, and Stopped when the last node of one was stopped in good order.
	Gone      func(geo.Region) bool
	Standings func() states.Table
	Stopped   func(geo.Region) time.Time
	// Standstill says why a log takes no entry by what its brokers say, or nothing, Standstills
	// which open logs take none, and Copies what brokers hold.
	Standstill  func(broker.Held) string
	Standstills func() []error
	Copies      func(broker.Held) []admin.Copy
	// Drained is since when the broker has been drained; zero: it works.
	Drained func() time.Time
	// Others has the other jobs add what they know.
	Others func(status *admin.Status, held []broker.Held)
}

// Keeper knows how its node is.
type Keeper struct {
	Deps
	looks looks
}

// New is the Keeper of a node that has not looked at its logs yet.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps} }

// Close ends what is under way. Nobody asks for a status any more.
func (k *Keeper) Close() { k.looks.close() }

// Local implements admin.Backend.
func (k *Keeper) Local() admin.Status {
	all := k.Held()
	status, held := k.local(all, k.looks.lookAround(all, k.Records))
	status.Links = k.Links()
	k.Others(&status, held)
	return status
}

// LocalOf implements admin.LogShower.
func (k *Keeper) LocalOf(stream string) admin.Status {
	id, _ := geo.ParseCommitLog(stream) // what is no log's name finds none
	one := slices.DeleteFunc(slices.Clone(k.Held()), func(l *Log) bool { return l.ID != id })
	ctx, cancel := context.WithTimeout(k.looks.context(), lookPatience)
	defer cancel()
	status, held := k.local(one, func() { lookAtAll(ctx, one) })
	var others admin.Status
	if len(status.Logs) == 0 {
		k.Others(&others, slices.DeleteFunc(held, func(h broker.Held) bool { return h.ID != id }))
	}
	status.Retired = others.Retired
	return status
}

// local is a Status with some logs, and all that the broker lists. looked returns when they were looked at.
func (k *Keeper) local(shown []*Log, looked func()) (admin.Status, []broker.Held) {
	status := admin.Status{At: time.Now(), Region: k.Logs.Region, Node: k.Logs.Node, Regions: k.withAbsent(k.Regions())}
	limit := patience
	if k.Broker.Failing() != nil {
		limit = failingPatience
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	held, err := k.Broker.CommitLogs(ctx)
	looked()
	if err != nil {
		status.Problems = append(status.Problems, fmt.Sprintf("region %s: the broker of node %s does not list its logs: %v", k.Logs.Region, k.Logs.Node, err))
	}
	status.Logs = k.logs(shown, held, err != nil)
	return status, held
}
