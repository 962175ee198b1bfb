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
	// silenceShown is how long nobody may speak for a log until it is not shown as it was.
	silenceShown = 1500 * time.Millisecond
	// askedLately is for how long readiness goes by what brokers said last.
	askedLately = 500 * time.Millisecond
	// askPatience bounds how long they may take to say it.
	askPatience = 2 * time.Second
)

// unheard tells whether what was said of a log last counts no more.
func unheard(held broker.Held) bool {
	return !held.Silent.IsZero() && (held.Role == "" || time.Since(held.Silent) > silenceShown)
}

// Standstill says why a log takes no entry, by what the brokers that keep it say now, or nothing.
func (k *Keeper) Standstill(held broker.Held) string {
	if !unheard(held) && held.Agrees() {
		return ""
	}
	away := awayOf(held, k.Broker.Neighbours)
	switch {
	case len(away) == 1 && len(held.Copies) == 1:
		return fmt.Sprintf("broker %s, which alone keeps it, can't be reached: start it again", away[0])
	case 2*len(away) >= len(held.Copies) && len(away) > 0:
		return fmt.Sprintf("%d of the %d brokers that keep it, %s, can't be reached: start them again", len(away), len(held.Copies), strings.Join(away, " and "))
	case len(held.Copies) > 1:
		return "the brokers that keep it have yet to choose who leads it"
	}
	return fmt.Sprintf("no broker has spoken for it for %s", time.Since(held.Silent).Round(time.Second))
}

// awayOf names the brokers with a copy of a log that can't be reached. Where nobody speaks for the
// log, the last word may be from before they went, and who led it may only have lost the others.
func awayOf(held broker.Held, neighbours func() ([]string, error)) (away []string) {
	near, err := neighbours()
	for _, c := range held.Copies {
		if c.Offline || unheard(held) && (c.Leads && len(held.Copies) == 1 || err == nil && !slices.Contains(near, c.Broker)) {
			away = append(away, c.Broker)
		}
	}
	return away
}

// said is what the region's brokers said of its logs last. The zero said is ready.
type said struct {
	mu   sync.Mutex // held while they are asked
	at   time.Time
	logs []broker.Held
}

// lately is what the brokers say of the logs, or have just said.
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

// Standstills says which of all logs are open and take nothing, since brokers are away. A queue
// that one broker keeps alone keeps nobody from the others.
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
		return []error{fmt.Errorf("it is not known whether logs take entries: %w", err)}
	}
	for _, held := range said {
		if !doubtful[held.ID] {
			continue
		}
		if why := k.Standstill(held); why != "" {
			errs = append(errs, fmt.Errorf("%s takes nothing: %s", held.ID, why))
		}
	}
	return errs
}

// Describe shows what the region's brokers hold of a log.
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
