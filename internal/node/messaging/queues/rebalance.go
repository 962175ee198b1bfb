package queues

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
)

// Even handles an api.RebalanceRequest. It moves queue copies one at a time until each origin's queues are spread evenly
// over the reachable brokers. Leadership of replicated queues is balanced automatically.
func (m *Manager) Even(ctx context.Context, op api.RebalanceRequest, report api.Report) (api.Outcome, error) {
	reachable, err := m.Broker.Neighbours()
	if err != nil {
		return api.Outcome{}, err
	}
	log, known := m.Configured.Named(op.Log)
	if !known {
		return api.Outcome{}, fmt.Errorf("%w: region %s holds no %s", api.ErrNotFound, op.Region, op.Log)
	}
	shared := log.Mode == configs.ModeMultiMaster || log.Mode == configs.ModeSync
	if !m.Role.SharesStreams() || !shared {
		return api.Outcome{}, fmt.Errorf("%w: the queues of %s are not shared by several brokers in %s; only a cluster with mode multi-master or sync can rebalance them", api.ErrRefused, op.Log, op.Region)
	}
	moves, err := m.planMoves(ctx, op.Log, reachable)
	if err != nil {
		return api.Outcome{}, err
	}
	s := lifecycle.NewSteps(report, op.DryRun)
	for _, mv := range moves {
		err := s.Do(ctx, "move "+mv.id.Stream(), 0, fmt.Sprintf("from %s to %s", mv.from, mv.to), func(ctx context.Context, _ func(uint64)) error {
			return m.move(ctx, mv)
		})
		if err != nil {
			return api.Outcome{}, err
		}
	}
	text := "%d queues of %s were moved; %d brokers of %s share them evenly"
	if s.Dry {
		text = "%d queues of %s would be moved, so that %d brokers of %s share them evenly"
	}
	return api.Outcome{Text: fmt.Sprintf(text, len(moves), op.Log, len(reachable), op.Region)}, nil
}

// move relocates a copy to another broker.
type move struct {
	id       geo.CommitLog
	from, to string
}

func (m *Manager) move(ctx context.Context, mv move) error {
	held, err := m.Broker.Lookup(ctx, mv.id)
	switch {
	case err != nil:
		return err
	case held.Home() != "":
		return held.Move(ctx, mv.to)
	}
	return held.MoveCopy(ctx, mv.from, mv.to)
}

// planMoves computes the moves from the current placement. Queues that do not exist here yet are ignored.
func (m *Manager) planMoves(ctx context.Context, log geo.LogName, reachable []string) (moves []move, err error) {
	held, err := m.Broker.CommitLogs(ctx)
	if err != nil {
		return nil, err
	}
	placement := map[geo.Region]map[geo.CommitLog][]string{}
	for _, h := range held {
		if h.ID.Log != log {
			continue
		}
		if placement[h.ID.Origin] == nil {
			placement[h.ID.Origin] = map[geo.CommitLog][]string{}
		}
		for _, c := range h.Copies {
			if c.Offline || !slices.Contains(reachable, c.Broker) {
				return nil, fmt.Errorf("%w: broker %s, which holds %s, is unreachable: start it first", api.ErrRefused, c.Broker, h.ID)
			}
			placement[h.ID.Origin][h.ID] = append(placement[h.ID.Origin][h.ID], c.Broker)
		}
	}
	for _, origin := range slices.Sorted(maps.Keys(placement)) {
		moves = append(moves, balance(placement[origin], reachable)...)
	}
	return moves, nil
}

// balance returns the moves after which the brokers' queue counts differ by at most one. It updates placement, the
// brokers of each queue.
func balance(placement map[geo.CommitLog][]string, brokers []string) (moves []move) {
	ids := slices.SortedFunc(maps.Keys(placement), func(a, b geo.CommitLog) int { return cmp.Compare(a.Stream(), b.Stream()) })
	for {
		load := map[string]int{}
		for _, holders := range placement {
			for _, broker := range holders {
				load[broker]++
			}
		}
		byLoad := func(a, b string) int { return cmp.Compare(load[a], load[b]) }
		from, to := slices.MaxFunc(brokers, byLoad), slices.MinFunc(brokers, byLoad)
		if load[from]-load[to] < 2 {
			return moves
		}
		// from holds more queues than to, so it has one that to lacks.
		at := slices.IndexFunc(ids, func(id geo.CommitLog) bool {
			return slices.Contains(placement[id], from) && !slices.Contains(placement[id], to)
		})
		id := ids[at]
		placement[id][slices.Index(placement[id], from)] = to
		moves = append(moves, move{id, from, to})
	}
}
