package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"geomq/broker/log/logdef"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
)

// These are the parts of Membership's methods that concern logs. The parts for clients' own streams, which JetStream stores, follow them.

// withRoster adds the brokers that only the storage engine counts, and the names that JetStream does not know.
func (m Membership) withRoster(members []jsapi.Member) []jsapi.Member {
	for _, name := range m.roster.Brokers() {
		id := jsapi.RaftID(name)
		members = slices.DeleteFunc(members, func(other jsapi.Member) bool { return other.ID == id })
		members = append(members, jsapi.Member{ID: id, Name: name})
	}
	slices.SortFunc(members, func(a, b jsapi.Member) int { return strings.Compare(a.Name, b.Name) })
	return members
}

// logsAt returns the logs of which a member has a copy that another broker could take. The error is a *jsapi.LeaderlessError unless
// every log has a leader.
func (m Membership) logsAt(ctx context.Context, member jsapi.Member) (found []jsapi.Assignment, _ error) {
	infos, silent, err := m.store.Infos(ctx)
	if err != nil {
		return nil, err
	}
	if len(silent) > 0 {
		return nil, &jsapi.LeaderlessError{Account: datadir.AppAccount, Stream: silent[0].Stream()}
	}
	for _, info := range infos {
		copies := Copies(info, "")
		isThere := slices.ContainsFunc(copies, func(c Copy) bool { return c.Broker == member.Name })
		if isThere && len(copies) < len(m.roster.Brokers()) {
			cfg := &info.Config
			found = append(found, jsapi.Assignment{Account: datadir.AppAccount, Stream: cfg.Name, Replicas: cfg.Replicas, Home: logdef.HomeOf(cfg.Placement)})
		}
	}
	return found, nil
}

// evacuateLogs moves the logs of this broker, which member must be.
func (m Membership) evacuateLogs(ctx context.Context, member jsapi.Member, progress func([]jsapi.Assignment)) error {
	if own := m.api.Server().Name(); member.Name != own {
		return fmt.Errorf("broker %s cannot evacuate %s", own, member.Name)
	}
	return m.awaitLeft(ctx, member, progress, m.store.Evacuate)
}

// removeFromRoster declares a member's disk lost, and waits until other brokers have replaced its copies. It precedes the removal from
// the meta group, so that the member can be found again until both are complete.
func (m Membership) removeFromRoster(ctx context.Context, member jsapi.Member, progress func([]jsapi.Assignment)) error {
	if err := m.roster.Remove(ctx, member.Name); err != nil {
		return err
	}
	return m.awaitLeft(ctx, member, progress, func(context.Context) error { return nil })
}

// awaitLeft calls step until nothing is left to move off a member.
func (m Membership) awaitLeft(ctx context.Context, member jsapi.Member, progress func([]jsapi.Assignment), step func(context.Context) error) error {
	for {
		stepErr := step(ctx)
		names, err := m.store.Leaving(ctx, member.Name)
		switch {
		case stepErr == nil && err == nil && len(names) == 0:
			return nil
		case stepErr != nil && (!jsapi.Temporary(stepErr) || errors.Is(stepErr, jsapi.ErrRefused)):
			return stepErr
		}
		var remaining []jsapi.Assignment
		for _, name := range names {
			remaining = append(remaining, jsapi.Assignment{Account: datadir.AppAccount, Stream: name})
		}
		if len(remaining) > 0 {
			progress(remaining)
		}
		if err := pause(ctx, evacuationInterval); err != nil {
			return err
		}
	}
}
