package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
)

// ErrStillLeads is returned by HandOver if no other broker can take over the remaining streams. Retry when the others
// have caught up.
var ErrStillLeads = errors.New("no other broker can take over this broker's leaderships")

// transferTimeout limits one leadership transfer.
const transferTimeout = 3 * time.Second

// Leaderships manages one broker's leaderships in JetStream: those of clients' streams and their consumers, of buckets' mirrors,
// and of the meta group.
type Leaderships struct {
	api  *jsapi.Client
	name string
}

// NewLeaderships returns the Leaderships of the named broker, whose client is api.
func NewLeaderships(name string, api *jsapi.Client) *Leaderships { return &Leaderships{api, name} }

// leadership is the leadership of a replicated stream or consumer.
type leadership struct {
	stream   string
	consumer string // empty for the stream itself
	leader   string
	eligible []string // brokers that could take over
}

func (l leadership) String() string {
	if l.consumer == "" {
		return l.stream
	}
	return "consumer " + l.consumer + " of " + l.stream
}

// move transfers a leadership to another broker.
type move struct {
	leadership
	to string
}

// handOvers plans the transfer of all of a broker's leaderships, each to the candidate that then has the fewest. It
// skips those without a candidate.
func handOvers(leads []leadership, from string) []move {
	held := map[string]int{}
	for _, one := range leads {
		held[one.leader]++
	}
	var moves []move
	for _, one := range leads {
		if one.leader != from || len(one.eligible) == 0 {
			continue
		}
		to := slices.MinFunc(one.eligible, func(a, b string) int { return cmp.Or(cmp.Compare(held[a], held[b]), cmp.Compare(a, b)) })
		held[to]++
		moves = append(moves, move{one, to})
	}
	return moves
}

// imbalance returns the difference between two brokers' leaderships that is worth a transfer.
func imbalance(streams int) int { return max(2, streams/20) }

// balancingMove returns a transfer to a broker with clearly fewer leaderships, if there is one. eligible is called only
// for such brokers.
func balancingMove(leads []leadership, from string, eligible func(string) bool) (move, bool) {
	held := map[string]int{}
	for _, one := range leads {
		held[one.leader]++
	}
	for _, one := range leads {
		for _, to := range one.eligible {
			if one.leader == from && held[to]+imbalance(len(leads)) <= held[from] && eligible(to) {
				return move{one, to}, true
			}
		}
	}
	return move{}, false
}

// streamLeads returns the leaderships of the cluster's streams. Candidates must be caught up and accepted by fit.
func (l *Leaderships) streamLeads(ctx context.Context, eligible func(broker string) bool) ([]leadership, error) {
	streams, err := l.sharedStreams(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the stream leaders in %s: %w", l.api.Cluster, err)
	}
	var leads []leadership
	for _, info := range streams {
		leads = append(leads, newLeadership(info.Config.Name, "", info.Cluster, eligible))
	}
	return leads, nil
}

// sharedStreams returns the replicated streams that respond, sorted by name.
func (l *Leaderships) sharedStreams(ctx context.Context) (shared []*server.StreamInfo, err error) {
	var names []string
	err = jsapi.Retry(ctx, func() error {
		names, err = l.api.Names(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	infos, err := l.api.Infos(ctx, names, LeaderTimeout)
	for _, name := range names {
		if info := infos[name]; info != nil && info.Config.Replicas > 1 {
			shared = append(shared, info)
		}
	}
	return shared, err
}

// LeaderTimeout is how long a stream's leader may be unresponsive before it counts as dead.
const LeaderTimeout = time.Second

func newLeadership(stream, consumer string, cluster *server.ClusterInfo, eligible func(string) bool) leadership {
	l := leadership{stream: stream, consumer: consumer}
	if cluster == nil {
		return l
	}
	l.leader = cluster.Leader
	for _, peer := range cluster.Replicas {
		if peer.Current && !peer.Offline && peer.Name != l.leader && eligible(peer.Name) {
			l.eligible = append(l.eligible, peer.Name)
		}
	}
	return l
}

// consumerLeads returns the leaderships of the consumers of replicated streams.
func (l *Leaderships) consumerLeads(ctx context.Context, eligible func(string) bool) ([]leadership, error) {
	streams, err := l.sharedStreams(ctx)
	var leads []leadership
	for _, info := range streams {
		stream := info.Config.Name
		for offset := 0; err == nil && info.State.Consumers > 0; {
			var page server.JSApiConsumerListResponse
			if err = l.api.Call(ctx, "CONSUMER.LIST."+stream, map[string]int{"offset": offset}, &page); err != nil {
				break
			}
			for _, consumer := range page.Consumers {
				leads = append(leads, newLeadership(stream, consumer.Name, consumer.Cluster, eligible))
			}
			offset += len(page.Consumers)
			if len(page.Consumers) == 0 || jsapi.IsLast(page.ApiPaged) {
				break
			}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("list the consumer leaders in %s: %w", l.api.Cluster, err)
	}
	return leads, nil
}

// HandOver transfers all of this broker's leaderships to brokers that eligible accepts. As with any NATS server, a publish or an
// acknowledgement during a transfer may get no reply. If some streams could not be transferred, the error wraps ErrStillLeads and
// the next call retries them.
func (l *Leaderships) HandOver(ctx context.Context, eligible func(broker string) bool) error {
	if l.api.Standalone {
		return nil
	}
	leads, err := l.streamLeads(ctx, eligible)
	if err != nil {
		return err
	}
	if err := l.transferAll(ctx, handOvers(leads, l.name)); err != nil {
		return err
	}
	if leads, err = l.consumerLeads(ctx, eligible); err != nil {
		return err
	}
	if err := l.transferAll(ctx, handOvers(leads, l.name)); err != nil {
		return err
	}
	if err := l.transferMeta(ctx); err != nil {
		return err
	}
	return l.stillLeads(ctx)
}

// batchSize returns how many of a cluster's streams change their leader at a time. Rebalancing then takes
// about as many steps with hundreds of streams as with a few.
func batchSize(streams int) int { return 1 + streams/50 }

// transferMeta moves the meta leadership away from this broker, if it has that.
func (l *Leaderships) transferMeta(ctx context.Context) error {
	s := l.api.Server()
	if s == nil || !s.JetStreamIsLeader() {
		return nil
	}
	// If the broker loses the leadership before the request arrives, nobody answers.
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	_, err := l.api.System.RequestWithContext(ctx, jsapi.RawPrefix+"META.LEADER.STEPDOWN", nil)
	if err != nil && s.JetStreamIsLeader() {
		return fmt.Errorf("transfer the meta leadership of %s: %w", l.api.Cluster, err)
	}
	return nil
}

// transferAll makes several transfers at a time, because each mostly waits.
func (l *Leaderships) transferAll(ctx context.Context, moves []move) error {
	const concurrent = 16
	for batch := range slices.Chunk(moves, concurrent) {
		errs := make([]error, len(batch))
		var transfers sync.WaitGroup
		for i, m := range batch {
			transfers.Go(func() { errs[i] = l.transfer(ctx, m) })
		}
		transfers.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

func anyBroker(string) bool { return true }

// stillLeads returns ErrStillLeads if this broker leads any stream.
func (l *Leaderships) stillLeads(ctx context.Context) error {
	leads, err := l.streamLeads(ctx, anyBroker)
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

// Rebalance transfers the leadership of a few streams to brokers that lead clearly fewer, and reports whether it did.
func (l *Leaderships) Rebalance(ctx context.Context, eligible func(broker string) bool) (moved bool, err error) {
	if l.balanced() {
		return false, nil
	}
	leads, err := l.streamLeads(ctx, anyBroker)
	if err != nil {
		return false, err
	}
	var moves []move
	for range batchSize(len(leads)) {
		m, uneven := balancingMove(leads, l.name, eligible)
		if !uneven {
			break
		}
		moves = append(moves, m)
		at := slices.IndexFunc(leads, func(one leadership) bool { return one.stream == m.stream })
		leads[at].leader = m.to
	}
	return len(moves) > 0, l.transferAll(ctx, moves)
}

// balanced reports, without requests, whether no peer leads clearly fewer streams than this broker. It counts only
// streams with a local copy, so it may underestimate the peers.
func (l *Leaderships) balanced() bool {
	s := l.api.Server()
	led := map[string]int{s.Node(): 0}
	replicated := 0
	for name, group := range l.raftGroups() {
		if !strings.HasPrefix(name, "S-") { // it is a consumer's
			continue
		}
		for peer := range group.Peers {
			led[peer] += 0
		}
		led[group.Leader]++
		replicated++
	}
	return led[s.Node()] < slices.Min(slices.Collect(maps.Values(led)))+imbalance(replicated)
}

// raftGroups returns the Raft groups of the logs' account in which this broker is a member, by name.
func (l *Leaderships) raftGroups() map[string]server.RaftzGroup {
	status := l.api.Server().Raftz(&server.RaftzOptions{AccountFilter: datadir.AppAccount})
	if status == nil {
		return nil
	}
	return (*status)[datadir.AppAccount]
}

// transfer asks a leader to step down, and waits until the stream or consumer has a leader again.
func (l *Leaderships) transfer(ctx context.Context, m move) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	kind, name := "STREAM", m.stream
	if m.consumer != "" {
		kind, name = "CONSUMER", m.stream+"."+m.consumer
	}
	request := server.JSApiLeaderStepdownRequest{Placement: &server.Placement{Preferred: m.to}}
	err := l.api.Call(ctx, kind+".LEADER.STEPDOWN."+name, request, nil)
	if _, refused := errors.AsType[*server.ApiError](err); refused || jsapi.Temporary(err) {
		return nil // it has been removed, or its group has changed; the caller lists the leaders again
	}
	if err != nil {
		return fmt.Errorf("hand over %s to %s: %w", m.leadership, m.to, err)
	}
	_ = jsapi.Retry(ctx, func() error { // after the timeout, the group holds an election
		var info struct{ Cluster server.ClusterInfo }
		if err := l.api.Read(ctx, kind+".INFO."+name, nil, &info); err != nil || info.Cluster.Leader != "" {
			return err
		}
		return jsapi.ErrNotYet
	})
	return nil
}
