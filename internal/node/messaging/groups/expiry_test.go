package groups

import (
	"context"
	"encoding/json"
	"runtime"
	"slices"
	"testing"
	"time"

	"geomq/broker/log/part"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit/must"
	"geomq/mirror"
)

// originWith answers queries as an origin with that many deletions.
type originWith uint64

func (deletions originWith) Ask(context.Context, geo.Region, []byte) ([]byte, error) {
	extent := geo.Extent{First: 1, Epochs: geo.FirstEpochs()}
	return json.Marshal(mirror.HolderState{Region: "us-east", Origin: true, Exists: true, Extent: extent, Deletions: uint64(deletions)})
}

func TestReplicaConfirmsNoLossBeforeItHasAllDeletions(t *testing.T) {
	t.Parallel()
	w := startWorker(t)
	w.publish("orders.created")
	deletion := geo.Deletion{Block: geo.BlockOf(1), Offsets: []geo.Offset{1}, Digests: make([][16]byte, 1)}
	must.NoError(t, w.held.RecordDeletions(t.Context(), []geo.Deletion{deletion}, "purged", func(uint64) {}))
	for origin, want := range map[mirror.Querier]bool{originWith(1): false, originWith(2): true, unreachable{}: true} {
		replica := &logs.Log{ID: w.held.ID(), Region: "eu-west", Querier: origin}
		replica.Reconfigure(configs.Log{Regions: []geo.Region{"us-east", "eu-west"}})
		if got := mayLackDeletions(t.Context(), replica, w.held); got != want {
			t.Errorf("with one deletion, and the origin %#v: %v, want %v", origin, got, want)
		}
	}
}

type countedQuerier struct {
	mirror.Querier
	queries int
}

func (q *countedQuerier) Ask(ctx context.Context, to geo.Region, query []byte) ([]byte, error) {
	q.queries++
	return q.Querier.Ask(ctx, to, query)
}

func TestGroupsShareOneQueryAndWaitForDeletionsForABoundedTime(t *testing.T) {
	t.Parallel()
	running := startWorker(t)
	for _, c := range []struct {
		origin  mirror.Querier
		waited  time.Duration
		queries int
		lost    uint64
	}{
		{origin: originWith(0), waited: 2 * purgeGrace, queries: 1, lost: 5},
		{origin: unreachable{}, waited: 2 * purgeGrace, queries: 1},
		{origin: unreachable{}, waited: time.Hour, lost: 5},
	} {
		origin := &countedQuerier{Querier: c.origin}
		replica := &logs.Log{ID: running.held.ID(), Region: "eu-west", Querier: origin, Logger: running.Log, Events: noEvents{}}
		replica.Reconfigure(configs.Log{Regions: []geo.Region{"us-east", "eu-west"}})
		w := &logWorker{groupLog: &groupLog{Log: replica, coord: running.Coordinator}, held: running.held}
		var before Share
		before.Expiry = group.Expiry{Version: 1, Checked: 5, Suspected: 5, SuspectedThrough: 5}
		for _, name := range []string{"audit", "billing", "shipping"} {
			m := expiryMonitor{suspects: before.Expiry.Suspects(), suspectedAt: time.Now().Add(-c.waited)}
			e := must.Get(m.check(t.Context(), w, &group.Definition{Name: name}, &consumer{informed: true}, before, group.Here{}))(t)
			if e.Lost != c.lost {
				t.Errorf("%T after %s: %s has lost %d messages, want %d", c.origin, c.waited, name, e.Lost, c.lost)
			}
		}
		if origin.queries != c.queries {
			t.Errorf("%T after %s: %d queries, want %d", c.origin, c.waited, origin.queries, c.queries)
		}
	}
}

// A replica removes deleted entries before it records why.
func TestDeletionThatIsRecordedLateIsNoLoss(t *testing.T) {
	t.Parallel()
	w := startWorker(t)
	w.Positions.Define(&group.Definition{Name: "billing", Revision: 1, Life: 1, Topic: "orders.>", Scope: group.Everywhere, AckWait: time.Minute, MaxAckPending: 10})
	await := func(event string, condition func(Share) bool) (share Share) {
		t.Helper()
		must.WaitFor(t, time.Minute, event, func() bool {
			shares := w.Positions.Shares("billing")
			if len(shares) == 0 {
				return false
			}
			share = shares[0]
			return condition(share)
		})
		return share
	}
	removed := []geo.Offset{1, 2, 3, 4, 5}
	for range removed {
		w.publish("orders.created")
	}
	await("the backlog", func(s Share) bool { return s.Lag == 5 && s.Expiry.Version > 0 })
	must.NoError(t, w.held.DeleteEntries(t.Context(), removed))
	await("the removal", func(s Share) bool { return s.Expiry.Checked == 5 })

	deletion := geo.Deletion{Block: geo.BlockOf(1), Offsets: removed[:3], Digests: make([][16]byte, 3)}
	must.NoError(t, w.held.RecordDeletions(t.Context(), []geo.Deletion{deletion}, "purged", func(uint64) {}))
	if lost := await("the verdict", func(s Share) bool { return s.Expiry.Suspected == 0 }).Expiry.Lost; lost != 2 {
		t.Errorf("%d messages count as lost, want the 2 that no deletion explains", lost)
	}
}

// evenOffsets is a log in which every second message matches. A search ends after 3,000 offsets.
type evenOffsets struct{ searches int }

func (l *evenOffsets) Matching(_ geo.Topics, r geo.Range, limit int) (found part.Matches, _ error) {
	l.searches++
	found.Through = min(r.Last, r.First+2999)
	for offset := r.First + r.First%2; offset <= found.Through; offset += 2 {
		found.Offsets = append(found.Offsets, geo.Range{First: offset, Last: offset})
		if len(found.Offsets) == limit {
			found.Through = offset
		}
	}
	return found, nil
}

func TestRoundOfALaggingGroupDoesNotExamineItsBacklog(t *testing.T) {
	const end, rounds = 1_000_000, 100
	var m expiryMonitor
	log := new(evenOffsets)
	round := func(delivered, done geo.Offset) geo.Range {
		pending := geo.Ranges{{First: done + 1, Last: end}}
		return must.Get(m.track(log, nil, geo.Range{First: delivered + 1, Last: end}, nil, pending))(t)
	}
	if next := round(0, 0); next != (geo.Range{First: 2, Last: 2}) || log.searches != 1 {
		t.Fatalf("the next message is %v, after %d searches", next, log.searches)
	}
	for range rounds {
		round(0, 0)
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	searches := log.searches
	for range rounds {
		round(0, 0)
	}
	runtime.ReadMemStats(&after)
	if bytes := (after.TotalAlloc - before.TotalAlloc) / rounds; bytes > lookahead || log.searches > searches {
		t.Errorf("a round allocates %d bytes, and %d rounds have searched the log", bytes, log.searches-searches)
	}

	next := round(9, 4)
	if want := geo.RangesOf([]geo.Offset{6, 8}); next.First != 10 || !slices.Equal(m.reached, want) {
		t.Errorf("the next message is %v, and those before it are %v, want 10 and %v", next, m.reached, want)
	}
	round(end, 0) // retention has removed all messages
	if got, want := m.reached.Len(), uint64(lookahead+2); got != want {
		t.Errorf("%d removed messages are known, want %d", got, want)
	}
}
