package broker

import (
	"context"
	"fmt"
	"time"

	"geomq/broker/log/logreader"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
)

// Read opens a Reader at from, or at the first retained offset after it. It returns ErrBeyondEnd if from is after the
// next offset to be written. window limits its memory use in bytes.
func (l *CommitLog) Read(ctx context.Context, from geo.Offset, window int) (*logreader.Reader, error) {
	info, err := l.info(ctx)
	if err != nil {
		return nil, err
	}
	source := logreader.Source{ID: l.id, Store: l.broker.store, Conn: l.broker.api.Conn}
	return logreader.Open(source, info, from, window)
}

// Entry returns the entry at offset with at most one request. The error wraps ErrNoEntry if there is none.
func (l *CommitLog) Entry(ctx context.Context, offset geo.Offset) (entry.Entry, error) {
	return l.broker.store.Entry(ctx, l.id, offset)
}

// OriginTime returns the origin's timestamp of the entry at offset, usually without a request. It may succeed for an entry
// that has just been deleted.
func (l *CommitLog) OriginTime(ctx context.Context, offset geo.Offset) (time.Time, error) {
	return l.broker.store.OriginTime(ctx, l.id, offset)
}

// Leads reports whether this broker's copy of the log is authoritative.
func (l *CommitLog) Leads() bool { return !l.broker.cfg.clustered() || l.broker.store.Leads(l.id) }

// Written returns a channel that is closed when this broker stores the log's next entry, or nil if it is not the leader.
func (l *CommitLog) Written() <-chan struct{} {
	if !l.Leads() {
		return nil
	}
	if local, err := l.broker.store.Open(l.id); err == nil {
		return local.Appended()
	}
	return nil
}

// Newest returns the offset of the newest entry that matches any of the topics, or 0 if there is none.
func (l *CommitLog) Newest(ctx context.Context, topics ...geo.Topic) (geo.Offset, error) {
	newest, err := l.broker.store.Newest(ctx, l.id, topics)
	if err != nil {
		return 0, fmt.Errorf("look for the newest entry of %q in %s: %w", topics, l.id, err)
	}
	return newest, nil
}

// Appender opens a writer for a replica, or for a fenced origin whose offsets BeginRestore has announced. The log must
// end at cfg.Last. If it does not, or if another Appender writes first, the next write fails with a *jsapi.FencedError.
func (l *CommitLog) Appender(ctx context.Context, cfg logstore.AppenderConfig) (*logstore.Appender, error) {
	return l.broker.store.Appender(ctx, l.id, cfg)
}

// Flush syncs everything that the log has acknowledged, regardless of the sync policy.
func (l *CommitLog) Flush(ctx context.Context) error { return l.broker.store.Flush(ctx, l.id) }
