package groups

import (
	"context"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/wan"
)

// A part is first assigned to its origin, and a handover takes about a second. The client of an ephemeral consumer may
// fetch once without waiting, so its region claims all parts before it records the group.

// claimTimeout limits the wait for other regions' answers to a claim.
const claimTimeout = 800 * time.Millisecond

// claim assigns the parts of a new group to this region, unless another region has claimed them.
//
// Two regions may create the group at once. Each learns of the other's claim from the answer, before it delivers
// anything, and both then agree on one. A region that does not answer in time may process the first messages too.
func (a *Applications) claim(ctx context.Context, g *group.Definition) {
	var parts []group.Part
	for _, log := range a.logsOf(g) {
		parts = append(parts, g.PartOf(log.ID, a.Config.Region))
	}
	request := a.Positions.claim(g, parts)
	targets, _ := a.sync.targets()
	ctx, cancel := wan.WithTimeout(ctx, claimTimeout, a.Network, targets...)
	defer cancel()
	silent := a.Regions.Silent()
	var asking sync.WaitGroup
	for _, target := range targets {
		if !slices.Contains(silent, target) {
			asking.Go(func() { a.sendClaim(ctx, target, request) })
		}
	}
	asking.Wait()
}

func (a *Applications) sendClaim(ctx context.Context, target geo.Region, request []byte) {
	answer, err := a.Node.SendUpdate(ctx, target, request)
	if err == nil {
		_, err = a.Positions.Apply(answer)
	}
	if err != nil {
		a.Log.Debug("a region has not confirmed the first assignment of a consumer group", "to", target, "error", err)
	}
}

// claim assigns those parts to this region of which nothing is known. It returns an update that has the group's shares,
// and requests the receiver's.
//
// A claim has no position: if the group is then not recorded, a later one of that name may have another start.
func (pos *Positions) claim(g *group.Definition, parts []group.Part) (request []byte) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	for _, part := range parts {
		if known := pos.shares[g.Name][part]; known != nil && known.Life >= g.Life {
			continue
		}
		first := group.Progress{Life: g.Life, Turn: group.Turn{}.Next(pos.self)}
		pos.merge(Share{PositionKey: PositionKey{Group: g.Name, Part: part}, Progress: first}, true)
	}
	shares := pos.sorted(func(s *versionedShare) bool { return s.Group == g.Name })
	for i := range shares {
		shares[i] = shares[i].truncated()
	}
	return encode(Update{From: pos.self, Shares: shares, Want: true, After: &PositionKey{Group: g.Name}, Only: g.Name})
}
