package leads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/jsapi"
	"geomq/geo"
)

// ErrStillLeads goes to who has a broker hand over its leads: no other broker can take
// the rest now. Ask again when the others have caught up.
var ErrStillLeads = errors.New("no other broker can take over what this one leads")

// Leads are what one broker of a cluster leads.
type Leads struct {
	api  *jsapi.Client
	name string
}

// Of is the broker of a name, asked by its own Client.
func Of(name string, api *jsapi.Client) *Leads { return &Leads{api, name} }

// lead is a Raft group that has a leader and could have another: a stream, or a
// consumer of one.
type lead struct {
	group  string // the end of the API's subject
	leader string
	fit    []string // brokers that could take over
}

// move gives a lead to another broker.
type move struct {
	lead
	to string
}

// handOvers are the moves that take every lead from a broker: each to whoever leads
// least by then. What nobody can take stays.
func handOvers(leads []lead, from string) []move {
	held := map[string]int{}
	for _, one := range leads {
		held[one.leader]++
	}
	var moves []move
	for _, one := range leads {
		if one.leader != from || len(one.fit) == 0 {
			continue
		}
		to := slices.MinFunc(one.fit, func(a, b string) int { return cmp.Or(cmp.Compare(held[a], held[b]), cmp.Compare(a, b)) })
		held[to]++
		moves = append(moves, move{one, to})
	}
	return moves
}

// evening is the move by which a broker gives a lead to one that has at least two
// fewer; false where there is none. fit is asked only about such a one.
func evening(leads []lead, from string, fit func(string) bool) (move, bool) {
	held := map[string]int{}
	for _, one := range leads {
		held[one.leader]++
	}
	for _, one := range leads {
		for _, to := range one.fit {
			if one.leader == from && held[to]+2 <= held[from] && fit(to) {
				return move{one, to}, true
			}
		}
	}
	return move{}, false
}

// streamLeads are the leads of the cluster's streams. Brokers that fit refuses, or
// that have not caught up, can't take one.
func (l *Leads) streamLeads(ctx context.Context, fit func(broker string) bool) ([]lead, error) {
	streams, err := l.sharedStreams(ctx)
	if err != nil {
		return nil, fmt.Errorf("list who leads in %s: %w", l.api.Cluster, err)
	}
	var leads []lead
	for _, info := range streams {
		leads = append(leads, newLead("STREAM.LEADER.STEPDOWN."+info.Config.Name, info.Cluster, fit))
	}
	return leads, nil
}

// sharedStreams are those of several copies for which a broker speaks, in the order of their
// names.
func (l *Leads) sharedStreams(ctx context.Context) (shared []*server.StreamInfo, err error) {
	var names []string
	err = jsapi.Retry(ctx, func() error {
		names, err = l.api.Names(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	infos, err := l.api.Infos(ctx, names, Silence)
	for _, name := range names {
		if info := infos[name]; info != nil && info.Config.Replicas > 1 {
			shared = append(shared, info)
		}
	}
	return shared, err
}

// Silence is how long who leads a stream may say nothing before it counts as dead.
const Silence = time.Second

func newLead(group string, cluster *server.ClusterInfo, fit func(string) bool) lead {
	l := lead{group: group}
	if cluster == nil {
		return l
	}
	l.leader = cluster.Leader
	for _, peer := range cluster.Replicas {
		if peer.Current && !peer.Offline && peer.Name != l.leader && fit(peer.Name) {
			l.fit = append(l.fit, peer.Name)
		}
	}
	return l
}

// consumerLeads are those of all consumers of the cluster's streams.
func (l *Leads) consumerLeads(ctx context.Context, fit func(string) bool) ([]lead, error) {
	streams, err := l.sharedStreams(ctx)
	var leads []lead
	for _, info := range streams {
		stream := info.Config.Name
		for offset := 0; err == nil && info.State.Consumers > 0; {
			var page server.JSApiConsumerListResponse
			if err = l.api.Call(ctx, "CONSUMER.LIST."+stream, map[string]int{"offset": offset}, &page); err != nil {
				break
			}
			for _, info := range page.Consumers {
				leads = append(leads, newLead("CONSUMER.LEADER.STEPDOWN."+stream+"."+info.Name, info.Cluster, fit))
			}
			if offset += len(page.Consumers); len(page.Consumers) == 0 || jsapi.IsLast(page.ApiPaged) {
				break
			}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("list who leads consumers in %s: %w", l.api.Cluster, err)
	}
	return leads, nil
}

// HandOver gives everything that this broker leads to others that fit accepts, and
// tells how many streams are through, of how many. Producers of a log meet a refusal
// or two while it has no leader, some 100 ms. What nobody could take is an error that
// wraps ErrStillLeads, and is tried again by the next call.
func (l *Leads) HandOver(ctx context.Context, fit func(broker string) bool, told func(done, total int)) error {
	if l.api.Alone {
		return nil
	}
	leads, err := l.streamLeads(ctx, fit)
	if err != nil {
		return err
	}
	moves := handOvers(leads, l.name)
	for i, m := range moves {
		told(i, len(moves))
		if err := l.carryOut(ctx, m); err != nil {
			return err
		}
	}
	told(len(moves), len(moves))
	if leads, err = l.consumerLeads(ctx, fit); err != nil {
		return err
	}
	for _, m := range handOvers(leads, l.name) {
		if err := l.carryOut(ctx, m); err != nil && !jsapi.HasCode(err, jsapi.CodeConsumerNotFound) {
			return err
		}
	}
	if s := l.api.Server(); s != nil && s.JetStreamIsLeader() {
		if _, err := l.api.System.RequestWithContext(ctx, jsapi.RawPrefix+"META.LEADER.STEPDOWN", nil); err != nil {
			return fmt.Errorf("hand over the lead of %s: %w", l.api.Cluster, err)
		}
	}
	return l.stillLeads(ctx)
}

func anybody(string) bool { return true }

// stillLeads returns ErrStillLeads where this broker leads a stream.
func (l *Leads) stillLeads(ctx context.Context) error {
	leads, err := l.streamLeads(ctx, anybody)
	if err != nil {
		return err
	}
	left := 0
	for _, one := range leads {
		if one.leader == l.name {
			left++
		}
	}
	if left > 0 {
		return fmt.Errorf("%w: %d streams", ErrStillLeads, left)
	}
	return nil
}

// EvenOut gives one stream's lead to a broker that leads at least two fewer, and
// tells whether there was one.
func (l *Leads) EvenOut(ctx context.Context, fit func(broker string) bool) (moved bool, err error) {
	leads, err := l.streamLeads(ctx, anybody)
	if err != nil {
		return false, err
	}
	m, uneven := evening(leads, l.name, fit)
	if !uneven {
		return false, nil
	}
	return true, l.carryOut(ctx, m)
}

// TakeLead has this broker lead a log of several copies, instead of whoever does.
func (l *Leads) TakeLead(ctx context.Context, id geo.CommitLog) error {
	return l.carryOut(ctx, move{lead{group: "STREAM.LEADER.STEPDOWN." + id.Stream()}, l.name})
}

func (l *Leads) carryOut(ctx context.Context, m move) error {
	ctx, cancel := context.WithTimeout(ctx, handOverPatience)
	defer cancel()
	request := server.JSApiLeaderStepdownRequest{Placement: &server.Placement{Preferred: m.to}}
	err := l.api.Call(ctx, m.group, request, nil)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil // nobody leads it any more, or somebody else does, who doesn't answer for us
	}
	if err != nil {
		return fmt.Errorf("hand over %s to %s: %w", m.group, m.to, err)
	}
	return nil
}

// handOverPatience bounds one hand-over.
const handOverPatience = 2 * time.Second
