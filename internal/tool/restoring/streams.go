package restoring

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"time"

	"geomq/broker"
	"geomq/broker/log/snapshot"
	"geomq/broker/upgrade/patches"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/node/operations/migrate"
	"geomq/internal/node/service/logs"
	"geomq/internal/tool/backup"
)

// stream is a stream of the backup while it is restored.
type stream struct {
	backup.Stream
	settings *snapshot.Settings
	// maxAge is the age limit that will apply, and expired counts the messages beyond it.
	maxAge  time.Duration
	expired uint64
	written checksum
}

// streams returns the streams of the backup, each after those that it takes messages from. Nodes that elect a
// master have a ledger each, and only one gets that of the backup, so that nothing is republished twice. The ledgers
// of the backup's slaves are merged into it afterwards.
func (c Config) streams(cfg *configs.Config, withLedger bool) (ordered []*stream, err error) {
	var left []*stream
	for _, from := range c.Index.Streams {
		if from.Slave != "" || isPatches(&from) || (from.Name == logs.LedgerStream && !withLedger) {
			continue
		}
		s := &stream{Stream: from}
		if s.Stream.Stream, err = withMigrationPaused(from.Stream); err != nil {
			return nil, err
		}
		if s.settings, err = snapshot.SettingsOf(s.Stream.Stream); err != nil {
			return nil, err
		}
		if s.Config, err = withReplicas(s.Config, s.replicas(cfg)); err != nil {
			return nil, fmt.Errorf("the configuration of %s: %w", s, err)
		}
		if s.Role == saved.Origin || s.Role == saved.Replica {
			if s.written.form, err = snapshot.FormOf(s.Stream.Stream); err != nil {
				return nil, err
			}
		}
		s.maxAge = s.settings.MaxAge()
		if s.Role != "" {
			s.maxAge = maxAge(cfg, &from.Stream)
		}
		left = append(left, s)
	}
	for len(left) > 0 {
		next := max(slices.IndexFunc(left, func(s *stream) bool { return !slices.ContainsFunc(left, s.takesFrom) }), 0) // in a cycle, any
		ordered = append(ordered, left[next])
		left = slices.Delete(left, next, next+1)
	}
	for _, s := range slices.Backward(ordered) {
		for _, upstream := range ordered {
			if upstream.Role == "" && s.takesFrom(upstream) {
				upstream.extendTo(s.settings.Position(&s.Stream.Stream, upstream.Name))
			}
		}
	}
	return ordered, nil
}

// replicas returns the number of copies with which the stream is restored. The backup may be of a region with another size or
// other modes. The node raises the number for the streams of geomq where necessary.
func (s *stream) replicas(cfg *configs.Config) int {
	id, isLog := s.Log()
	if !isLog {
		id, isLog = s.View()
	}
	configured := slices.Concat(cfg.Logs, cfg.DelayedLogs())
	for _, name := range []geo.LogName{id.Log, id.Log.Base()} {
		at := slices.IndexFunc(configured, func(l configs.Log) bool { return l.Name == name })
		if isLog && at >= 0 {
			return min(logs.Configured{Config: cfg}.CopiesOf(configured[at]), cfg.Broker.Brokers)
		}
	}
	_, _, ofBucket := id.Log.Bucket() // its mirror is created with the same number, and keeps that
	internal := isLog && (ofBucket || id.Control())
	if internal || s.settings.Replicas() > cfg.Broker.Brokers {
		return logs.Configured{Config: cfg}.RecordCopies()
	}
	return s.settings.Replicas()
}

func withReplicas(config []byte, replicas int) ([]byte, error) {
	fields := map[string]json.RawMessage{}
	if err := json.Unmarshal(config, &fields); err != nil || fields == nil {
		return config, err
	}
	fields["num_replicas"] = fmt.Append(nil, replicas)
	return json.Marshal(fields)
}

func (s *stream) takesFrom(other *stream) bool {
	return s.Team == other.Team && slices.Contains(s.settings.Upstream(), other.Name)
}

// extendTo skips the sequences up to last. A stream that was backed up after its source may have taken newer
// messages from it, and would ignore new messages with those sequences.
func (s *stream) extendTo(last geo.Offset) {
	s.Last = max(s.Last, last)
	if s.Messages == 0 {
		s.First = s.Last + 1
	}
}

// maxAge returns the configured retention.max_age of a log if it is hard, or 0. Any other waits for an operator.
func maxAge(cfg *configs.Config, s *saved.Stream) time.Duration {
	id, isLog := s.Log()
	for _, l := range slices.Concat(cfg.Logs, cfg.DelayedLogs()) {
		if isLog && l.Retention.Hard && (l.Name == id.Log || l.Name.DeadLetterLog() == id.Log) {
			return l.Retention.MaxAge
		}
	}
	return 0
}

// restoreAll restores the streams and compares the result with the backup. A client's stream that JetStream refuses
// is left out and reported, so that it cannot prevent the recovery of the logs.
func (c Config) restoreAll(ctx context.Context, brokers []*broker.Broker, streams []*stream, p *backup.Progress) (found []Difference, err error) {
	holes, err := backup.Holes(ctx, c.Store, c.Index)
	if err != nil {
		return nil, err
	}
	for _, hole := range holes {
		found = append(found, Difference{hole.Log.Stream(), hole.String(), true})
	}
	var restored []*stream
	for i, s := range streams {
		p.Stream = s.String()
		to := brokers[i%len(brokers)].Archives() // a single copy stays at the broker that restores it
		err := to.Restore(ctx, s.Stream.Stream, c.counted(c.messages(ctx, s), s, p))
		if err == nil {
			restored = append(restored, s)
			continue
		}
		if unreadable := new(backup.SegmentError); s.Role != "" || ctx.Err() != nil || errors.As(err, &unreadable) {
			return nil, err
		}
		if failed := to.Remove(ctx, s.Stream.Stream); failed != nil {
			return nil, errors.Join(err, failed)
		}
		found = append(found, Difference{s.String(), fmt.Sprintf("it was not restored: %v", errors.Unwrap(err)), true})
	}
	for _, s := range restored {
		differences, err := c.compare(ctx, brokers, s)
		if err != nil {
			return nil, fmt.Errorf("compare stream %s with the backup: %w", s, err)
		}
		for _, d := range differences {
			if d.Unexpected && s.Role != "" {
				return nil, fmt.Errorf("%w: %s", ErrDiffers, d)
			}
		}
		found = append(found, differences...)
		if s.written.count < s.Messages { // the rest may still be the best copy that exists
			found = append(found, Difference{s.String(), fmt.Sprintf("the backup has only %d of its %d messages", s.written.count, s.Messages), true})
		}
		if s.expired > 0 {
			found = append(found, Difference{Stream: s.String(), Text: s.expiry()})
		}
	}
	return found, nil
}

func isPatches(s *backup.Stream) bool { return s.Name == patches.Stream && s.Role == saved.Journal }

// applyPatches corrects the restored logs with the patches that a backup of an earlier release may have.
func (c Config) applyPatches(ctx context.Context, b *broker.Broker, p *backup.Progress) error {
	for i := range c.Index.Streams {
		s := &c.Index.Streams[i]
		if !isPatches(s) {
			continue
		}
		if err := patches.Apply(ctx, b.Store(), backup.Messages(ctx, c.Store, s), cmp.Or(c.Log, slog.Default())); err != nil {
			return fmt.Errorf("restore %s: %w", s, err)
		}
		p.Messages += s.Messages
	}
	return nil
}

// expiry describes the messages that are beyond the stream's age limit.
func (s *stream) expiry() string {
	if id, isLog := s.Log(); isLog {
		return fmt.Sprintf("%d of %d entries are older than retention.max_age (%s) and will be deleted; to keep them, turn off retention.hard in %s before you start the node",
			s.expired, s.Messages, s.maxAge, id.Origin)
	}
	return fmt.Sprintf("%d of %d messages are older than the stream's max_age (%s) and have expired", s.expired, s.Messages, s.maxAge)
}

// messages returns the messages of a stream as they are to be restored.
func (c Config) messages(ctx context.Context, s *stream) iter.Seq2[*entry.Entry, error] {
	all := backup.Messages(ctx, c.Store, &s.Stream)
	if len(s.settings.Upstream()) == 0 {
		return all
	}
	created := map[string]time.Time{}
	for _, other := range c.Index.Streams {
		if other.Team == s.Team {
			created[other.Name] = other.Created
		}
	}
	return func(yield func(*entry.Entry, error) bool) {
		for m, err := range all {
			if err == nil {
				snapshot.DropSourceIdentity(m, created)
			}
			if !yield(m, err) {
				return
			}
		}
	}
}

// counted records the checksum, age and progress of the messages that pass.
func (c Config) counted(messages iter.Seq2[*entry.Entry, error], s *stream, p *backup.Progress) iter.Seq2[*entry.Entry, error] {
	oldest := time.Now().Add(-s.maxAge).UnixNano()
	return func(yield func(*entry.Entry, error) bool) {
		for m, err := range messages {
			if err == nil {
				s.written.add(m)
				if s.maxAge > 0 && m.Time < oldest {
					s.expired++
				}
				p.Messages++
				p.Bytes += uint64(m.Size())
				if c.OnProgress != nil && p.Messages%1024 == 0 {
					c.OnProgress(*p)
				}
			}
			if !yield(m, err) {
				return
			}
		}
	}
}

// withMigrationPaused returns s with its migration paused, so that a restored copy does not contact the source server.
func withMigrationPaused(s saved.Stream) (saved.Stream, error) {
	log, is := s.Log()
	if !is {
		return s, nil
	}
	cfg := map[string]json.RawMessage{}
	about := map[string]string{}
	if err := json.Unmarshal(s.Config, &cfg); err != nil {
		return s, fmt.Errorf("the configuration of %s: %w", s.Name, err)
	}
	if err := json.Unmarshal(cfg["metadata"], &about); err != nil || about[snapshot.MigrationFenceKey] == "" {
		return s, err
	}
	taken, why, err := migrate.Suspend(log.Log, about[snapshot.MigrationKey])
	if err != nil {
		return s, err
	}
	about[snapshot.MigrationKey], about[snapshot.MigrationFenceKey] = taken, why
	cfg["metadata"], _ = json.Marshal(about) // a map of strings always marshals
	s.Config, err = json.Marshal(cfg)
	return s, err
}
