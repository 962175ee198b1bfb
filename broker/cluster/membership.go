package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/internal/sys"
)

// evacuationInterval is the time between checks of a broker's remaining copies. Each lists all streams.
const evacuationInterval = time.Second

// electionsTimeout is how long Assignments waits for streams without a leader.
const electionsTimeout = 20 * time.Second

// Membership removes brokers from a cluster. Its methods can be repeated after an error or a crash.
type Membership struct {
	api    *jsapi.Client
	store  *logstore.Store
	roster *Roster // nil for a standalone broker
}

// Membership returns the Membership of the Inventory's cluster.
func (v *Inventory) Membership() Membership { return Membership{v.api, v.store, v.roster} }

// Members returns the brokers that count for the cluster's quorum.
func (m Membership) Members() []jsapi.Member {
	if m.roster != nil {
		return m.withRoster(m.api.Members())
	}
	return m.api.Members()
}

// Find returns the member that has a name or a Raft ID.
func (m Membership) Find(name string) (jsapi.Member, bool) {
	for _, member := range m.Members() {
		if member.ID == name || member.ID == jsapi.RaftID(name) {
			return member, true
		}
	}
	return jsapi.Member{}, false
}

// Connected reports whether a member is this broker, or has a route to it.
func (m Membership) Connected(member jsapi.Member) bool {
	s := m.api.Server()
	return member.Name == s.Name() || hasRoute(s, member.Name)
}

// Assignments returns the streams of all accounts that have a copy at a member, or are getting one. The error is a
// *jsapi.LeaderlessError unless every stream has a leader.
func (m Membership) Assignments(ctx context.Context, member jsapi.Member) ([]jsapi.Assignment, error) {
	found, err := m.streamsAt(ctx, member)
	if err != nil || m.roster == nil {
		return found, err
	}
	logs, err := awaitLeaders(ctx, func() ([]jsapi.Assignment, error) { return m.logsAt(ctx, member) })
	return append(logs, found...), err
}

// streamsAt is like Assignments for JetStream's streams.
func (m Membership) streamsAt(ctx context.Context, member jsapi.Member) ([]jsapi.Assignment, error) {
	return m.list(ctx, func(info *server.StreamInfo) bool { return includes(info.Cluster, member) })
}

type streamFilter func(*server.StreamInfo) bool

// list is like streamsAt for the streams that match.
func (m Membership) list(ctx context.Context, match streamFilter) ([]jsapi.Assignment, error) {
	return awaitLeaders(ctx, func() ([]jsapi.Assignment, error) { return m.tryList(ctx, match) })
}

// awaitLeaders repeats a listing while a stream has no leader, for up to electionsTimeout.
func awaitLeaders(ctx context.Context, list func() ([]jsapi.Assignment, error)) ([]jsapi.Assignment, error) {
	for deadline := time.Now().Add(electionsTimeout); ; {
		found, err := list()
		_, leaderless := errors.AsType[*jsapi.LeaderlessError](err)
		temporary := leaderless || jsapi.Temporary(err)
		if !temporary || time.Now().After(deadline) {
			return found, err
		}
		if err := pause(ctx, evacuationInterval); err != nil {
			return nil, err
		}
	}
}

func (m Membership) tryList(ctx context.Context, match streamFilter) (all []jsapi.Assignment, err error) {
	s := m.api.Server()
	accounts, err := s.Accountz(nil)
	if err != nil {
		return nil, err
	}
	for _, name := range accounts.Accounts {
		account, err := s.LookupAccount(name)
		if err != nil {
			return nil, err
		}
		if !account.JetStreamEnabled() {
			continue
		}
		found, err := m.listAccount(ctx, name, match)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

func (m Membership) listAccount(ctx context.Context, account string, match streamFilter) (found []jsapi.Assignment, err error) {
	api := m.api.In(account)
	names, err := api.Names(ctx)
	if err != nil {
		return nil, err
	}
	led := map[string]bool{}
	err = api.Streams(ctx, func(info *server.StreamInfo) {
		cfg := &info.Config
		led[cfg.Name] = info.Cluster != nil && info.Cluster.Leader != ""
		if !led[cfg.Name] || !match(info) {
			return
		}
		managed := cfg.Metadata[jsapi.MetaRole] != "" || cfg.Metadata[jsapi.MetaBucket] != ""
		found = append(found, jsapi.Assignment{
			Account: account, Stream: cfg.Name, Replicas: cfg.Replicas, Home: logdef.HomeOf(cfg.Placement), OfClient: !managed,
			Moving: info.Cluster.Desired != nil,
		})
	})
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !led[name] {
			return nil, &jsapi.LeaderlessError{Account: account, Stream: name}
		}
	}
	return found, nil
}

func includes(group *server.ClusterInfo, member jsapi.Member) bool {
	follows := slices.ContainsFunc(group.Replicas, func(p *server.PeerInfo) bool { return p.Peer == member.ID })
	return follows || group.Leader == member.Name
}

// Evacuate moves a running member's copies of streams and consumers to other brokers, and blocks until it has none. A stream
// that is on all brokers loses a copy. It does not move pinned streams. progress receives the copies that remain.
func (m Membership) Evacuate(ctx context.Context, member jsapi.Member, progress func([]jsapi.Assignment)) error {
	if m.roster != nil {
		if err := m.evacuateLogs(ctx, member, progress); err != nil {
			return err
		}
	}
	const maxRequests = 15
	ineffective := 0 // consecutive requests after which nothing moved
	err := m.awaitVacant(ctx, member, func(remaining []jsapi.Assignment) error {
		progress(remaining)
		ineffective++
		if slices.ContainsFunc(remaining, func(a jsapi.Assignment) bool { return a.Moving }) {
			ineffective = 0
		}
		if ineffective > maxRequests {
			return noRoomError(remaining[0])
		}
		// The request is repeated, because it does not affect streams that are created later.
		return m.api.In(datadir.SystemAccount).Call(ctx, "SERVER.EVACUATE", server.JSApiMetaServerEvacuateRequest{Peer: member.ID}, nil)
	})
	if err != nil {
		return err
	}
	// If no broker accepts a copy of a replicated stream, JetStream drops that copy.
	others := len(m.Members()) - 1
	short, err := m.list(ctx, func(info *server.StreamInfo) bool {
		return info.Cluster.Desired == nil && 1+len(info.Cluster.Replicas) < min(info.Config.Replicas, others)
	})
	if len(short) > 0 {
		return noRoomError(short[0])
	}
	return err
}

func noRoomError(a jsapi.Assignment) error {
	return fmt.Errorf("no other broker accepts a copy of the stream %s of account %s: check broker.max_store and the stream's placement", a.Stream, a.Account)
}

// Remove removes a stopped member from the meta group, and blocks until it has left the groups of all streams. JetStream
// would replace the only copy of a stream with an empty one, so the caller must first check that Assignments succeeds.
func (m Membership) Remove(ctx context.Context, member jsapi.Member, progress func([]jsapi.Assignment)) error {
	if m.roster != nil {
		if err := m.removeFromRoster(ctx, member, progress); err != nil {
			return err
		}
	}
	err := jsapi.Retry(ctx, func() error {
		err := m.api.In(datadir.SystemAccount).Call(ctx, "SERVER.REMOVE", server.JSApiMetaServerRemoveRequest{Peer: member.ID}, nil)
		switch {
		case jsapi.HasCode(err, uint16(server.JSClusterServerMemberChangeInflightErr)):
			return jsapi.ErrNotYet
		case jsapi.HasCode(err, uint16(server.JSClusterServerNotMemberErr)):
			return nil // the response to an earlier attempt was lost
		}
		return err
	})
	if err != nil {
		return err
	}
	err = m.awaitVacant(ctx, member, func(remaining []jsapi.Assignment) error {
		progress(remaining)
		return nil
	})
	if err != nil {
		return err
	}
	return jsapi.Retry(ctx, func() error { return m.shrinkBuckets(ctx, member) })
}

// shrinkBuckets lowers the replicas of the buckets' mirrors to what the remaining members can hold. Logs are adapted by their
// leaders, which also change their configurations for other reasons.
func (m Membership) shrinkBuckets(ctx context.Context, removed jsapi.Member) error {
	remaining := len(slices.DeleteFunc(m.Members(), func(other jsapi.Member) bool { return other.ID == removed.ID }))
	var errs []error
	err := m.api.Streams(ctx, func(info *server.StreamInfo) {
		cfg := info.Config
		if cfg.Metadata[jsapi.MetaBucket] != "" && cfg.Mirror != nil && cfg.Replicas > max(remaining, 3) {
			cfg.Replicas = 3
			errs = append(errs, m.api.UpdateStream(ctx, cfg))
		}
	})
	return errors.Join(append(errs, err)...)
}

// Replicas returns the configured number of a stream's copies, which may exceed the number of members. It is 0 if the
// stream does not exist.
func (m Membership) Replicas(ctx context.Context, stream string) (int, error) {
	info, err := m.api.StreamInfo(ctx, stream)
	if err != nil {
		return 0, jsapi.IgnoreNoStream(err)
	}
	return info.Config.Replicas, nil
}

// awaitVacant calls step with a member's copies until there are none.
func (m Membership) awaitVacant(ctx context.Context, member jsapi.Member, step func([]jsapi.Assignment) error) error {
	for {
		remaining, err := m.streamsAt(ctx, member)
		if err != nil || len(remaining) == 0 {
			return err
		}
		if err := step(remaining); err != nil && !jsapi.Temporary(err) {
			return err
		}
		if err := pause(ctx, evacuationInterval); err != nil {
			return err
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	if sys.Sleep(ctx, d) {
		return nil
	}
	return context.Cause(ctx)
}
