package status

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/serving"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

const (
	// factsSubject is where the brokers of a cluster share their leaderFacts. Clients cannot publish to it.
	factsSubject = "geomq.serving"
	// factsTTL is how long the facts of another broker or region apply unless they are repeated.
	factsTTL = 6 * sampleInterval
)

// leaderFacts are the limitations that only the leader of a stream knows. The maps are keyed by stream.
type leaderFacts struct {
	Node    string                   `json:"node"`
	Queues  map[string]serving.Queue `json:"queues,omitempty"`
	Stopped map[string]string        `json:"stopped,omitempty"` // why a link is not running

	received time.Time
}

// factSource gathers the input of serving.Assess from this node and the other brokers of its cluster.
type factSource struct {
	*Deps
	hasShared bool // the last facts that share has sent were not empty

	mu      sync.Mutex
	brokers map[string]leaderFacts // by node
}

// queue returns the facts about one of the region's own queues.
func (s *factSource) queue(l *Log) serving.Queue {
	q := s.localQueue(l)
	s.eachBroker(func(other leaderFacts) {
		leader := other.Queues[l.ID.Stream()]
		if q.Closed != "" && leader.Waiting {
			q.Closed = leader.Closed
			q.Waiting = true
			q.New = leader.New
		}
		q.Blocked = cmp.Or(q.Blocked, leader.Blocked)
		q.Slow = cmp.Or(q.Slow, leader.Slow)
	})
	return q
}

func (s *factSource) localQueue(l *Log) serving.Queue {
	q := serving.Queue{Confirmation: s.Confirmations.State(l.ID)}
	if l.Leads.Load() {
		q.Blocked = cmp.Or(s.Gate.For(logs.GateDisk), l.Gate.For(logs.GateReplicas))
	}
	state := l.State()
	if state.Open && state.DownBroker == "" {
		return q
	}
	q.Closed = fmt.Sprintf("%s is not open: %s", l.ID, cmp.Or(l.Worker.Problem(), "its recovery is starting"))
	q.Optional = state.Open || l.Queue.BrokerDown() || l.Worker.AddedAtRuntime()
	q.Waiting = !l.ID.Control() && s.waitsForOutage(state.Recovery)
	q.New = state.New && !s.DataDir.Marker.Previous().Missing // on an empty disk, every log looks new
	return q
}

// waitsForOutage reports whether a recovery waits only for regions that are unreachable.
func (s *factSource) waitsForOutage(recovery *api.Opening) bool {
	if recovery == nil || recovery.State != "waiting" {
		return false
	}
	// A new master also lists its predecessor, but waits for that only briefly.
	known := s.Settings.Current().Regions
	regions := slices.DeleteFunc(slices.Clone(recovery.Silent), func(r geo.Region) bool { return !slices.Contains(known, r) })
	return len(regions) > 0 && s.areSilent(regions)
}

func (s *factSource) areSilent(regions []geo.Region) bool {
	silent := s.Controller.Silent()
	for _, region := range regions {
		if region != s.Config.Region && !slices.Contains(silent, region) {
			return false
		}
	}
	return true
}

// stopped returns why the region does not replicate another origin's queue, or "".
func (s *factSource) stopped(l *Log) string {
	why := localStop(l)
	s.eachBroker(func(other leaderFacts) { why = cmp.Or(why, other.Stopped[l.ID.Stream()]) })
	return why
}

func localStop(l *Log) string {
	if !l.Leads.Load() || l.NoOrigin() {
		return ""
	}
	if why, _, _ := l.Copy.WaitReason(); why == "" && l.Link.BriefStatus().State != mirror.StateHalted {
		return ""
	}
	return fmt.Sprintf("its link from %s is not running", l.ID.Origin)
}

// logs returns the facts about the configured logs that the region stores. An election is normally short, so a
// missing leader counts only once the node is no longer ready.
func (s *factSource) logs(ready bool) map[geo.LogName]*serving.Facts {
	all := map[geo.LogName]*serving.Facts{}
	var replicated []*serving.Facts
	for _, log := range s.Configured.Logs() {
		if !slices.Contains(log.Regions, s.Config.Region) {
			continue
		}
		all[log.Name] = &serving.Facts{Stored: true}
		if len(log.Regions) > 1 {
			replicated = append(replicated, all[log.Name])
		}
	}
	for _, l := range s.Workers.StatusLogs() {
		facts := all[l.ID.Log]
		switch {
		case facts == nil:
		case !l.IsOwn():
			facts.Stopped = cmp.Or(facts.Stopped, s.stopped(l))
		case !l.Queue.Former():
			q := s.queue(l)
			if !ready && q.Closed == "" && s.lacksLeader(l) {
				q.Closed = fmt.Sprintf("%s has no leader", l.ID)
			}
			facts.Queues = append(facts.Queues, q)
		}
	}

	// The clients of a confirmed log leave a region that is cut off, and take their publishes to other logs along. The
	// consumers of those logs would receive nothing if they stayed.
	unconfirmed := slices.ContainsFunc(replicated, func(f *serving.Facts) bool { return serving.Confirm(f.Queues).Unreachable != "" })
	if unconfirmed && s.areSilent(s.Settings.Current().Sites()) {
		for _, facts := range replicated {
			facts.Isolated = "the region reaches no other region"
		}
	}
	return all
}

func (s *factSource) lacksLeader(l *Log) bool {
	if !s.Role.SharesStreams() || l.Pinned {
		return false
	}
	_, known := s.Broker.KnownLeader(l.ID)
	return !known
}

func (s *factSource) eachBroker(visit func(leaderFacts)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for node, facts := range s.brokers {
		if time.Since(facts.received) > factsTTL {
			delete(s.brokers, node)
			continue
		}
		visit(facts)
	}
}

// subscribe receives the facts of the other brokers until ctx is cancelled.
func (s *factSource) subscribe(ctx context.Context) error {
	s.mu.Lock()
	s.brokers = map[string]leaderFacts{}
	s.mu.Unlock()
	sub, err := s.Broker.Conn().Subscribe(factsSubject, func(m *nats.Msg) {
		facts := leaderFacts{received: time.Now()}
		if json.Unmarshal(m.Data, &facts) != nil || facts.Node == s.Config.Node {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.brokers[facts.Node] = facts
	})
	if err != nil {
		return fmt.Errorf("subscribe to the state of other brokers' logs: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = sub.Unsubscribe() }) // fails only on a closed connection
	return nil
}

// share sends this node's leaderFacts to the other brokers. A healthy cluster sends nothing. It is called from one
// goroutine.
func (s *factSource) share() error {
	facts := leaderFacts{Node: s.Config.Node, Queues: map[string]serving.Queue{}, Stopped: map[string]string{}}
	for _, l := range s.Workers.StatusLogs() {
		if l.IsOwn() {
			if q := s.localQueue(l); q.Waiting || q.Blocked != "" || q.Slow != "" {
				facts.Queues[l.ID.Stream()] = q
			}
		} else if why := localStop(l); why != "" {
			facts.Stopped[l.ID.Stream()] = why
		}
	}
	empty := len(facts.Queues) == 0 && len(facts.Stopped) == 0
	if empty && !s.hasShared {
		return nil
	}
	s.hasShared = !empty
	data, _ := json.Marshal(facts) // plain data
	return s.Broker.Conn().Publish(factsSubject, data)
}
