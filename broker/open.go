package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// OpenOrigin creates or adopts the stream of a log that this region writes. An existing stream keeps its queue
// assignment (see Respread), and its topics, retention, dedupe window, sizes and replicas are updated to cfg. If
// anything else differs, nothing is changed and a *ConflictError lists the differences. Several servers of a cluster
// may call it concurrently.
func (b *Broker) OpenOrigin(ctx context.Context, cfg streams.LogConfig) (*CommitLog, error) {
	if cfg.MaxMsgSize <= 0 {
		cfg.MaxMsgSize = int32(min(b.cfg.MaxPayload-streams.Reserve, 1<<30))
	}
	cfg.MaxMsgSize = int32(min(int64(cfg.MaxMsgSize), b.cfg.MaxPayload-streams.LeastReserve))
	want := func(cfg streams.LogConfig, fenced bool) server.StreamConfig {
		s := streams.OfOrigin(cfg, b.cfg.Secret)
		if fenced {
			s = streams.Fence(s, cfg.ID, b.cfg.Secret)
		}
		return s
	}
	if err := b.claim(ctx, cfg.ID, cfg.Topics); err != nil {
		return nil, fmt.Errorf("open %s as origin: %w", cfg.ID, err)
	}
	log, err := b.open(ctx, cfg.ID, want(cfg, cfg.Fenced || cfg.Guarded), func(have *server.StreamInfo, _ *server.StreamConfig) (server.StreamConfig, bool, []string) {
		if have.Config.Metadata[jsapi.MetaRole] == string(streams.Origin) {
			var err error
			if cfg.Spread, err = streams.SpreadOf(&have.Config); err != nil {
				return server.StreamConfig{}, false, []string{err.Error()}
			}
		}
		wanted := want(cfg.Keeping(&have.Config), cfg.Fenced)
		return streams.AdoptOrigin(have, &wanted, b.cfg.Secret)
	})
	if err != nil {
		return nil, fmt.Errorf("open %s as origin: %w", cfg.ID, err)
	}
	return log, nil
}

// HasLimits reports whether the stream of an origin has the retention and topics of cfg. One that does not exist yet will have them.
func (b *Broker) HasLimits(ctx context.Context, cfg streams.LogConfig) (bool, error) {
	info, err := b.info(ctx, cfg.ID)
	if errors.Is(err, ErrNoLog) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	return cfg.Applied(&info.Config), nil
}

// claim reserves topics for a log. It fails if a client's stream captures any of them, because JetStream would reject a
// single-queue log, and a log with several queues would divert that stream's messages.
func (b *Broker) claim(ctx context.Context, id geo.CommitLog, topics []geo.Topic) error {
	b.own.Reserve(topics)
	if info, err := b.store.Info(ctx, id); err == nil && slices.Equal(streams.TopicsOf(&info.Config), topics) {
		return nil
	}
	names, err := b.own.Overlapping(ctx, topics)
	if err != nil || len(names) == 0 {
		return err
	}
	return &jsapi.ConflictError{Stream: id.Stream(), Differences: []string{
		fmt.Sprintf("a client's own stream already captures some of its topics %q: delete %s or change its subjects, or give the log other topics", topics, strings.Join(names, ", "))}}
}

// OpenReplica opens the replica of another region's log, creating it with the first offset cfg.First if necessary. It
// returns a *ConflictError if a stream of that name is not such a replica.
func (b *Broker) OpenReplica(ctx context.Context, cfg streams.ReplicaConfig) (*CommitLog, error) {
	log, err := b.open(ctx, cfg.ID, streams.OfReplica(cfg, b.cfg.Secret), func(have *server.StreamInfo, want *server.StreamConfig) (server.StreamConfig, bool, []string) {
		return streams.AdoptReplica(have, want, b.cfg.Secret, b.cfg.clustered())
	})
	if err != nil {
		return nil, fmt.Errorf("open %s as replica: %w", cfg.ID, err)
	}
	return log, nil
}

// adoption compares an existing stream with the wanted log. It returns the updated configuration, or the conflicts that
// prevent adoption.
type adoption func(have *server.StreamInfo, want *server.StreamConfig) (next server.StreamConfig, differs bool, found []string)

// open retries because other brokers may create the stream concurrently, and because a cluster rejects requests while
// it starts.
func (b *Broker) open(ctx context.Context, id geo.CommitLog, want server.StreamConfig, compare adoption) (*CommitLog, error) {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	var log *CommitLog
	err := jsapi.Retry(ctx, func() (err error) {
		log, err = b.tryOpen(ctx, id, want, compare)
		// A broker that has not created its copy of a new stream yet denies that the stream exists.
		if b.cfg.clustered() && (errors.Is(err, ErrNoLog) || jsapi.HasCode(err, jsapi.CodeStreamNotFound)) {
			return jsapi.ErrNotYet
		}
		return err
	})
	return log, err
}

func (b *Broker) tryOpen(ctx context.Context, id geo.CommitLog, want server.StreamConfig, compare adoption) (*CommitLog, error) {
	if err := b.define(ctx, id, want, compare); err != nil {
		return nil, err
	}
	return b.Lookup(ctx, id)
}

// define creates a log in the storage engine, or updates its definition.
func (b *Broker) define(ctx context.Context, id geo.CommitLog, want server.StreamConfig, compare adoption) error {
	defer b.configs.Lock(want.Name)()
	_, err := b.store.Info(ctx, id)
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		err = b.store.Create(ctx, id, b.initial(want))
	}
	if err != nil {
		return err
	}
	return b.store.Change(ctx, id, func(have *server.StreamInfo) (server.StreamConfig, error) {
		next, _, found := compare(have, &want)
		if len(found) > 0 {
			return next, &jsapi.ConflictError{Stream: want.Name, Differences: found}
		}
		return next, nil
	})
}

// initial returns the configuration of a new log. A single-copy queue starts fenced, because the cluster can route to it immediately.
func (b *Broker) initial(want server.StreamConfig) server.StreamConfig {
	if id, err := geo.ParseCommitLog(want.Name); err == nil && want.Metadata[streams.SpreadKey] != "" && streams.HomeOf(want.Placement) != "" {
		return streams.Fence(want, id, b.cfg.Secret)
	}
	return want
}

// Lookup returns a CommitLog of this cluster. The error is ErrNoLog if it does not exist, or a *ConflictError if the
// stream of that name is not a log.
func (b *Broker) Lookup(ctx context.Context, id geo.CommitLog) (*CommitLog, error) {
	info, err := b.info(ctx, id)
	if err != nil {
		return nil, err
	}
	role, isLog := streams.RoleOf(&info.Config)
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

// lookupError converts the error of a failed stream info request.
func lookupError(id geo.CommitLog, err error) error {
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return fmt.Errorf("%w: %s", ErrNoLog, id)
	}
	return fmt.Errorf("look up %s: %w", id, err)
}

// token returns the secret part of a stream's ingest subject.
func (b *Broker) token(stream string) string { return access.Token(b.cfg.Secret, stream) }

// OpenJournal opens a journal, creating it if necessary. During an election it waits until ctx is cancelled.
func (b *Broker) OpenJournal(ctx context.Context, cfg storage.JournalConfig) (journal Journal, err error) {
	err = b.api.Await(ctx, "journal "+cfg.Name, func() (err error) {
		journal, err = b.store.OpenJournal(ctx, cfg.Name, int(b.cfg.MaxPayload)-storage.JournalReserve)
		return err
	})
	return journal, err
}
