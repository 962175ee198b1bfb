package copies

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo"
	"geomq/node/logs"
)

const (
	// staleAfter is how long a log may go unreported before its last state is no longer shown.
	silenceShown = 1500 * time.Millisecond
	// cacheTTL is how long readiness checks reuse the brokers' last report.
	askedLately = 500 * time.Millisecond
	// queryTimeout limits a query to the brokers.
	askPatience = 2 * time.Second
)

// stale reports whether the last reported state of a log has expired.
func unheard(held broker.Held) bool {
	return !held.Silent.IsZero() && (held.Role == "" || time.Since(held.Silent) > silenceShown)
}

// StallReason returns the reason why a log accepts no writes according to its brokers, or "".
func (k *Keeper) Standstill(held broker.Held) string {
	if !unheard(held) && held.Agrees() {
		return ""
	}
	away := awayOf(held, k.Broker.Neighbours)
	switch {
	case len(away) == 1 && len(held.Copies) == 1:
		return fmt.Sprintf("broker %s, which has its only copy, is unreachable: start it again", away[0])
	case 2*len(away) >= len(held.Copies) && len(away) > 0:
		return fmt.Sprintf("%d of the %d brokers that store it, %s, are unreachable: start them again", len(away), len(held.Copies), strings.Join(away, " and "))
	case len(held.Copies) > 1:
		return "the brokers that store it have not elected a leader yet"
	}
	return fmt.Sprintf("no broker has reported its state for %s", time.Since(held.Silent).Round(time.Second))
}

// unreachableBrokers returns the unreachable brokers that have a copy of a log. If the log's state is stale, it may
// predate their failure, and the former leader may only have lost its quorum.
func awayOf(held broker.Held, neighbours func() ([]string, error)) (away []string) {
	near, err := neighbours()
	for _, c := range held.Copies {
		if c.Offline || unheard(held) && (c.Leads && len(held.Copies) == 1 || err == nil && !slices.Contains(near, c.Broker)) {
			away = append(away, c.Broker)
		}
	}
	return away
}

// stateCache caches the brokers' last report on the region's logs. The zero value is ready for use.
type said struct {
	mu   sync.Mutex // held during a query
	at   time.Time
	logs []broker.Held
}

// get returns the brokers' current or very recent report.
func (s *said) lately(b *broker.Broker) ([]broker.Held, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.at) < askedLately {
		return s.logs, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), askPatience)
	defer cancel()
	logs, err := b.CommitLogs(ctx)
	if err == nil {
		s.logs, s.at = logs, time.Now()
	}
	return logs, err
}

// Stalls returns an error for each open log that accepts no writes because brokers are unreachable. Queues pinned to a
// single broker are ignored, since they do not block the others.
func (k *Keeper) Standstills(all []*logs.Log) (errs []error) {
	if !k.Logs.Broker.Clustered() {
		return nil
	}
	doubtful := map[geo.CommitLog]bool{}
	for _, log := range all {
		if log.IsOrigin() && !log.Pinned && log.Opened() {
			if _, known := k.Broker.KnownLeader(log.ID); !known {
				doubtful[log.ID] = true
			}
		}
	}
	if len(doubtful) == 0 {
		return nil
	}
	said, err := k.said.lately(k.Broker)
	if err != nil {
		return []error{fmt.Errorf("cannot determine whether logs accept writes: %w", err)}
	}
	for _, held := range said {
		if !doubtful[held.ID] {
			continue
		}
		if why := k.Standstill(held); why != "" {
			errs = append(errs, fmt.Errorf("%s accepts no writes: %s", held.ID, why))
		}
	}
	return errs
}

// Describe returns the state of each broker's copy of a log.
func (k *Keeper) Describe(held broker.Held) []admin.Copy {
	var copies []admin.Copy
	away := awayOf(held, k.Broker.Neighbours)
	for _, c := range held.Copies {
		behind := min(c.Behind, uint64(held.Extent.Last))
		shown := admin.Copy{
			Node: c.Broker, Master: c.Leads, InSync: c.InSync, Offline: c.Offline, SilentSeconds: c.Silent.Seconds(),
			Diff: behind, SlaveAckOffset: held.Extent.Last - geo.Offset(behind),
		}
		if c.Leads && unheard(held) {
			shown.Master, shown.InSync = len(held.Copies) == 1, false
		}
		if !c.Offline && slices.Contains(away, c.Broker) {
			shown.Offline, shown.InSync, shown.SilentSeconds = true, false, time.Since(held.Silent).Seconds()
		}
		if !c.Leads {
			shown.TransferredByteInSecond = k.arriving.lately(held, c.Broker)
		}
		copies = append(copies, shown)
	}
	return copies
}
