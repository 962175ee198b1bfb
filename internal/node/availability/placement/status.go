package placement

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/broker"
	"geomq/broker/cluster"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

const (
	// staleAfter is how long a log may go unreported before its last state is no longer shown.
	staleAfter = 1500 * time.Millisecond
	// cacheTTL is how long readiness checks reuse the brokers' last report.
	cacheTTL = 500 * time.Millisecond
	// queryTimeout limits a query to the brokers.
	queryTimeout = 2 * time.Second
)

// stale reports whether the last reported state of a log has expired.
func stale(held cluster.Held) bool {
	return !held.Silent.IsZero() && (held.Role == "" || time.Since(held.Silent) > staleAfter)
}

// StallReason returns the reason why a log accepts no writes according to its brokers, or "".
func (r *Reconciler) StallReason(held cluster.Held) string {
	if !stale(held) && held.Agrees() {
		return ""
	}
	held = r.withNames(held)
	unreachable := unreachableBrokers(held, r.Broker.Neighbours)
	switch {
	case r.Broker.Engine().Failing() != nil: // a stopped broker reaches no other, although they may be healthy
		return fmt.Sprintf("the broker of %s has stopped: check its disk", r.Config.Node)
	case len(unreachable) == 1 && len(held.Copies) == 1:
		return fmt.Sprintf("broker %s, which has its only copy, is unreachable: start it again", unreachable[0])
	case 2*len(unreachable) >= len(held.Copies) && len(unreachable) > 0:
		return fmt.Sprintf("%d of the %d brokers that store it, %s, are unreachable: start them again", len(unreachable), len(held.Copies), strings.Join(unreachable, " and "))
	case len(held.Copies) > 1:
		return "the brokers that store it have not elected a leader yet"
	}
	return fmt.Sprintf("no broker has reported its state for %s", time.Since(held.Silent).Round(time.Second))
}

// withNames replaces the placeholders among the brokers of a log's copies.
func (r *Reconciler) withNames(held cluster.Held) cluster.Held {
	held.Copies = slices.Clone(held.Copies)
	for i, c := range held.Copies {
		if id, ok := jsapi.ParsePlaceholder(c.Broker); ok {
			held.Copies[i].Broker = r.nameOf(id)
		}
	}
	return held
}

// nameOf returns the name that gossip remembers for a member of the cluster, or else its ID.
func (r *Reconciler) nameOf(id string) string {
	region := r.Config.Region
	for _, node := range slices.Concat(r.Gossip.Gone(region), r.Gossip.Region(region)) {
		if member, _ := r.Broker.Membership().Find(node.Name); member.ID == id {
			return node.Name
		}
	}
	return id
}

// unreachableBrokers returns the unreachable brokers that have a copy of a log. If the log's state is stale, it may
// predate their failure, and the former leader may only have lost its quorum.
func unreachableBrokers(held cluster.Held, neighbours func() ([]string, error)) (unreachable []string) {
	near, err := neighbours()
	for _, c := range held.Copies {
		soleCopy := c.Leads && len(held.Copies) == 1 // its silence cannot be due to a lost quorum
		disconnected := err == nil && !slices.Contains(near, c.Broker)
		failedSince := stale(held) && (soleCopy || disconnected)
		if c.Offline || failedSince {
			unreachable = append(unreachable, c.Broker)
		}
	}
	return unreachable
}

// stateCache caches the brokers' last report on the region's logs. The zero value is ready for use.
type stateCache struct {
	mu   sync.Mutex // held during a query
	at   time.Time
	logs []cluster.Held
}

// get returns the brokers' current or very recent report.
func (s *stateCache) get(b *broker.Broker) ([]cluster.Held, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.at) < cacheTTL {
		return s.logs, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	logs, err := b.CommitLogs(ctx)
	if err == nil {
		s.logs, s.at = logs, time.Now()
	}
	return logs, err
}

// Stalls returns an error for each open log that accepts no writes because brokers are unreachable. Queues pinned to a
// single broker are ignored, since they do not block the others.
func (r *Reconciler) Stalls(all []*logs.Log) (errs []error) {
	if !r.Role.SharesStreams() {
		return nil
	}
	leaderless := map[geo.CommitLog]bool{}
	for _, log := range all {
		if log.IsOrigin() && !log.Pinned && log.Opened() {
			if _, known := r.Broker.KnownLeader(log.ID); !known {
				leaderless[log.ID] = true
			}
		}
	}
	if len(leaderless) == 0 {
		return nil
	}
	stateCache, err := r.cache.get(r.Broker)
	if err != nil {
		return []error{fmt.Errorf("cannot determine whether logs accept writes: %w", err)}
	}
	for _, held := range stateCache {
		if !leaderless[held.ID] {
			continue
		}
		if why := r.StallReason(held); why != "" {
			errs = append(errs, fmt.Errorf("%s accepts no writes: %s", held.ID, why))
		}
	}
	return errs
}

// silence returns how long an offline copy has been unreachable. A log that has lost its leader keeps the leader's last
// report, so the age of that report is added.
func silence(held cluster.Held, c cluster.Copy) time.Duration {
	if !c.Offline || held.Silent.IsZero() {
		return c.Silent
	}
	return c.Silent + time.Since(held.Silent)
}

// Describe returns the state of each broker's copy of a log.
func (r *Reconciler) Describe(held cluster.Held) []api.Copy {
	var copies []api.Copy
	held = r.withNames(held)
	unreachable := unreachableBrokers(held, r.Broker.Neighbours)
	for _, c := range held.Copies {
		behind := min(c.Behind, uint64(held.Extent.Last))
		shown := api.Copy{
			Node: c.Broker, Master: c.Leads, InSync: c.InSync, Offline: c.Offline, SilentSeconds: silence(held, c).Seconds(),
			Diff: behind, SlaveAckOffset: held.Extent.Last - geo.Offset(behind),
		}
		if c.Leads && stale(held) {
			shown.Master, shown.InSync = len(held.Copies) == 1, false
		}
		if !c.Offline && slices.Contains(unreachable, c.Broker) {
			shown.Offline = true
			shown.InSync = false
			shown.SilentSeconds = time.Since(held.Silent).Seconds()
		}
		if !shown.InSync && !shown.Offline {
			shown.OutOfSyncSeconds = r.lags.duration(copyID{held.ID, c.Broker}, time.Now()).Seconds()
		}
		if !c.Leads {
			shown.TransferredByteInSecond = r.rates.rate(held, c.Broker)
		}
		copies = append(copies, shown)
	}
	return copies
}
