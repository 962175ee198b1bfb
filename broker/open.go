package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// maxOpening limits the attempts to open a log that are in flight. If a node started thousands at once, all of them would time out.
const maxOpening = 48

// admitOpen runs an attempt to open a log, once fewer than maxOpening others are running.
func (b *Broker) admitOpen(ctx context.Context, attempt func() error) error {
	select {
	case b.opening <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-b.opening }()
	return attempt()
}

// OpenOrigin opens a log that this region writes, and creates it if necessary. An existing log keeps its queue assignment (see
// Respread), and its topics, retention, dedupe window, sizes and replicas are updated to cfg. If it is not an origin, nothing is
// changed, and the error is a *jsapi.ConflictError. Several brokers of a cluster may call it concurrently.
func (b *Broker) OpenOrigin(ctx context.Context, cfg logdef.LogConfig) (*CommitLog, error) {
	if cfg.MaxMsgSize <= 0 {
		cfg.MaxMsgSize = int32(min(b.cfg.MaxPayload-logdef.Reserve, 1<<30))
	}
	cfg.MaxMsgSize = int32(min(int64(cfg.MaxMsgSize), b.cfg.MaxPayload-logdef.LeastReserve))
	want := func(cfg logdef.LogConfig, fenced bool) server.StreamConfig {
		s := logdef.OfOrigin(cfg, b.cfg.Secret)
		if fenced {
			s = logdef.Fence(s)
		}
		return s
	}
	if err := b.admitOpen(ctx, func() error { return b.claim(ctx, cfg.ID, cfg.Topics) }); err != nil {
		return nil, fmt.Errorf("open %s as origin: %w", cfg.ID, err)
	}
	log, err := b.open(ctx, cfg.ID, want(cfg, cfg.Fenced || cfg.Guarded), func(have *server.StreamInfo) (server.StreamConfig, []string) {
		if have.Config.Metadata[jsapi.MetaRole] == string(logdef.Origin) {
			var err error
			if cfg.Spread, err = logdef.SpreadOf(&have.Config); err != nil {
				return server.StreamConfig{}, []string{err.Error()}
			}
		}
		wanted := want(cfg.Keeping(&have.Config), cfg.Fenced)
		return logdef.Updated(have, &wanted)
	})
	if err != nil {
		return nil, fmt.Errorf("open %s as origin: %w", cfg.ID, err)
	}
	return log, nil
}

// HasLimits reports whether an origin has the retention and topics of cfg. One that does not exist yet will have them.
func (b *Broker) HasLimits(ctx context.Context, cfg logdef.LogConfig) (bool, error) {
	info, err := b.info(ctx, cfg.ID)
	if errors.Is(err, ErrNoLog) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	return cfg.Applied(&info.Config), nil
}

// claim reserves topics for a log. It fails if a client's stream captures any of them, because both would store
// their messages, or a log with several queues would divert them.
func (b *Broker) claim(ctx context.Context, id geo.CommitLog, topics []geo.Topic) error {
	b.own.Reserve(topics)
	if info, err := b.store.Info(ctx, id); err == nil && slices.Equal(logdef.TopicsOf(&info.Config), topics) {
		b.own.MarkClaimed(topics)
		return nil
	}
	names, err := b.own.Overlapping(ctx, topics)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		b.own.MarkClaimed(topics)
		return nil
	}
	return &jsapi.ConflictError{Stream: id.Stream(), Differences: []string{
		fmt.Sprintf("a client's own stream already captures some of its topics %q: delete %s or change its subjects, or give the log other topics", topics, strings.Join(names, ", "))}}
}

// OpenReplica opens the replica of another region's log, creating it with the first offset cfg.First if necessary. It
// returns a *ConflictError if the log is not a replica.
func (b *Broker) OpenReplica(ctx context.Context, cfg logdef.ReplicaConfig) (*CommitLog, error) {
	want := logdef.OfReplica(cfg)
	log, err := b.open(ctx, cfg.ID, want, func(have *server.StreamInfo) (server.StreamConfig, []string) {
		return logdef.Updated(have, &want)
	})
	if err != nil {
		return nil, fmt.Errorf("open %s as replica: %w", cfg.ID, err)
	}
	return log, nil
}

// updater returns the next definition of an existing log, or the conflicts that prevent opening it.
type updater func(have *server.StreamInfo) (next server.StreamConfig, conflicts []string)

// open retries because other brokers may create the log concurrently, and because a cluster rejects requests while
// it starts.
func (b *Broker) open(ctx context.Context, id geo.CommitLog, want server.StreamConfig, update updater) (*CommitLog, error) {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	var log *CommitLog
	err := jsapi.Retry(ctx, func() error {
		err := b.admitOpen(ctx, func() (err error) {
			log, err = b.tryOpen(ctx, id, want, update)
			return err
		})
		// A broker that has not created its copy of a new log yet denies that the log exists.
		if b.cfg.clustered() && (errors.Is(err, ErrNoLog) || jsapi.HasCode(err, jsapi.CodeStreamNotFound)) {
			return jsapi.ErrNotYet
		}
		return err
	})
	return log, err
}

func (b *Broker) tryOpen(ctx context.Context, id geo.CommitLog, want server.StreamConfig, update updater) (*CommitLog, error) {
	if err := b.define(ctx, id, want, update); err != nil {
		return nil, err
	}
	return b.Lookup(ctx, id)
}

// define creates a log, or updates its definition.
func (b *Broker) define(ctx context.Context, id geo.CommitLog, want server.StreamConfig, update updater) error {
	defer b.configs.Lock(want.Name)()
	_, err := b.store.Info(ctx, id)
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		err = b.store.Create(ctx, id, initial(want))
	}
	if err != nil {
		return err
	}
	return b.store.Change(ctx, id, func(have *server.StreamInfo) (server.StreamConfig, error) {
		next, found := update(have)
		if len(found) > 0 {
			return next, &jsapi.ConflictError{Stream: want.Name, Differences: found}
		}
		return next, nil
	})
}

// initial returns the definition of a new log. A single-copy queue starts fenced, because the cluster can route to it immediately.
func initial(want server.StreamConfig) server.StreamConfig {
	if want.Metadata[logdef.SpreadKey] != "" && logdef.HomeOf(want.Placement) != "" {
		return logdef.Fence(want)
	}
	return want
}

// Lookup returns a CommitLog of this cluster. The error is ErrNoLog if it does not exist, or a *ConflictError if its
// definition has no role.
func (b *Broker) Lookup(ctx context.Context, id geo.CommitLog) (*CommitLog, error) {
	info, err := b.info(ctx, id)
	if err != nil {
		return nil, err
	}
	role, isLog := logdef.RoleOf(&info.Config)
	if !isLog {
		return nil, fmt.Errorf("look up %s: %w", id, &jsapi.ConflictError{Stream: id.Stream(), Differences: []string{"it was not opened as a log"}})
	}
	if err := b.expose(id); err != nil {
		return nil, err
	}
	return newCommitLog(b, id, role, &info.Config), nil
}

// Leader returns the broker that leads a log, or "" if there is none. Another broker's name may be slightly stale. The
// errors are those of Lookup.
func (b *Broker) Leader(ctx context.Context, id geo.CommitLog) (string, error) {
	if name, known := b.KnownLeader(id); known {
		return name, b.expose(id)
	}
	if name := b.store.OtherLeader(id); name != "" { // when brokers are busy, the reports of all logs are late at once
		return name, b.expose(id)
	}
	held, err := b.Lookup(ctx, id)
	if err != nil {
		return "", err
	}
	return held.Leader(ctx)
}

// expose lets clients and teams read a log on this broker, whichever broker created it.
func (b *Broker) expose(id geo.CommitLog) error {
	if err := b.directGets.Add(id); err != nil {
		return fmt.Errorf("serve the direct gets of %s: %w", id, err)
	}
	if err := b.teams.AddLog(id.Stream()); err != nil {
		return fmt.Errorf("give teams read access to %s: %w", id, err)
	}
	return nil
}

func (b *Broker) info(ctx context.Context, id geo.CommitLog) (*server.StreamInfo, error) {
	info, err := b.store.Info(ctx, id)
	if err != nil {
		return nil, lookupError(id, err)
	}
	return info, nil
}

// lookupError converts the error of a failed request for a log's info.
func lookupError(id geo.CommitLog, err error) error {
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return fmt.Errorf("%w: %s", ErrNoLog, id)
	}
	return fmt.Errorf("look up %s: %w", id, err)
}

// token returns the secret part of the subjects for a purpose.
func (b *Broker) token(purpose string) string { return access.Token(b.cfg.Secret, purpose) }

// journalReserve is the part of max_payload that a record leaves free for the headers with which 0.5.0 restores it.
const journalReserve = 256

// OpenJournal opens a journal, creating it if necessary. During an election it waits until ctx is cancelled.
func (b *Broker) OpenJournal(ctx context.Context, name string) (journal *logstore.Journal, err error) {
	err = b.api.Await(ctx, "journal "+name, func() (err error) {
		journal, err = b.store.OpenJournal(ctx, name, int(b.cfg.MaxPayload)-journalReserve)
		return err
	})
	return journal, err
}
