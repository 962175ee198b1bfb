package broker

import (
	"context"
	"fmt"

	"geomq/broker/appending"
	"geomq/broker/jsapi"
	"geomq/broker/reading"
	"geomq/geo"
	"geomq/geo/entry"
)

type (
	// Reader delivers a CommitLog's entries in order, in canonical form whichever
	// role the log has here.
	Reader = reading.Reader
	// Replay delivers them like a Reader, and much cheaper while there is a lot to catch up
	// with.
	Replay = reading.Replay
)

type (
	// AppendConfig describes an Appender.
	AppendConfig = appending.Config
	// Appender writes a replica, or an origin behind its fence.
	Appender = appending.Appender
)

// Read opens a Reader that begins at from, or at the first offset behind it that
// is kept. An offset behind the next one to be written is refused with
// ErrBeyondEnd. window is in bytes.
func (l *CommitLog) Read(ctx context.Context, from geo.Offset, window int) (*Reader, error) {
	return reading.Open(ctx, l.reading, from, window)
}

// Replay opens a Replay that begins where a Reader would. window is in bytes, and bounds what
// is in memory as it does for a Reader.
func (l *CommitLog) Replay(ctx context.Context, from geo.Offset, window int) (*Replay, error) {
	return reading.OpenReplay(ctx, l.reading, from, window)
}

// Entry returns the one entry at offset. It costs one question to the server, where
// a Reader takes several. The error wraps ErrNoEntry where there is none.
func (l *CommitLog) Entry(ctx context.Context, offset geo.Offset) (entry.Entry, error) {
	return l.reading.Entry(ctx, offset)
}

// Newest returns the offset of the newest entry that matches any of the topics, or 0 if there is none.
func (l *CommitLog) Newest(ctx context.Context, topics ...geo.Topic) (newest geo.Offset, err error) {
	for _, topic := range topics {
		found, err := l.broker.api.NewestAt(ctx, l.id.Stream(), string(topic))
		if err == nil {
			newest = max(newest, geo.Offset(found.Sequence))
		} else if !jsapi.HasCode(err, jsapi.CodeNoMessage) {
			return 0, fmt.Errorf("look for the newest entry of %s in %s: %w", topic, l.id, err)
		}
	}
	return newest, nil
}

// Appender opens a writer for a replica, or for a fenced origin where
// BeginRestore has announced what it is going to write. The log ends at
// cfg.Last; a wrong Last is noticed with the first entry (ErrFenced), and an
// Appender of the same replica that is still open may end with that too. Fillers
// that a crash has left in the log become the holes they were written for. Until
// its first entry an Appender holds no connection.
func (l *CommitLog) Appender(ctx context.Context, cfg AppendConfig) (*Appender, error) {
	return appending.Open(ctx, &l.appending, cfg)
}
