package mirror

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// expiringLog is a log at its retention limit: its oldest entries expire whenever a reader is about to start.
type expiringLog struct{ *memLog }

func (l expiringLog) Held(context.Context, geo.CommitLog) (HeldLog, error) { return l, nil }

func (l expiringLog) Read(ctx context.Context, from geo.Offset) (Reader, error) {
	l.cut(l.start() + 5)
	return l.memLog.Read(ctx, from)
}

func TestNewReplicaOfLogAtRetentionLimit(t *testing.T) {
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 3000)
		w.net.sources.Holder = expiringLog{w.origin}
	}, func(w *world) {
		w.within(5*time.Second, w.behind)
		if s := w.link.Status(); s.Refused[CauseTrimmed] > 0 {
			t.Errorf("the link was refused: %s", s.Reason)
			return
		}
		w.equal()
	})
}

func TestNewReplicaDoesNotSkipCorruptFirstEntry(t *testing.T) {
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 100)
		delete(w.origin.entries, 1)
	}, func(w *world) {
		if s := w.halted(CauseGap); s.Missing != (geo.Range{First: 1, Last: 1}) {
			t.Errorf("missing offsets are %s, want 1", s.Missing)
		}
	})
}

// slowLog takes 20 s to read a block. Like a broker's reader, it ignores the context while it has entries.
type slowLog struct{ *memLog }

func (l slowLog) Read(ctx context.Context, from geo.Offset) (Reader, error) {
	reader, err := l.memLog.Read(ctx, from)
	return &slowReader{Reader: reader}, err
}

type slowReader struct {
	Reader
	batch []entry.Entry
}

func (r *slowReader) Next(ctx context.Context) (one []entry.Entry, err error) {
	if len(r.batch) == 0 {
		if r.batch, err = r.Reader.Next(context.WithoutCancel(ctx)); err != nil {
			return nil, err
		}
	}
	time.Sleep(20 * time.Millisecond)
	one, r.batch = r.batch[:1], r.batch[1:]
	return one, nil
}

// If the Welcome waited for the verification of the first block, every handshake would time out.
func TestLargeFirstBlockDoesNotDelayTheWelcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newMemLog(1)
		body := make([]byte, 128<<10)
		for offset := geo.Offset(1); offset <= geo.BlockSize; offset++ {
			if err := log.store(&entry.Entry{Offset: offset, Subject: []byte("a"), Body: body}); err != nil {
				t.Fatal(err)
			}
		}
		if err := log.PutSeal(t.Context(), geo.Seal{}); err != nil {
			t.Fatal(err)
		}
		session := &sourceSession{held: slowLog{log}, proof: ProveConfig{Held: slowLog{log}}}
		began := time.Now()
		session.readFront(t.Context(), geo.Extent{First: 1, Last: geo.BlockSize, Entries: geo.BlockSize})
		if took := time.Since(began); took > 2*inspectTimeout {
			t.Errorf("the Welcome was delayed by %s", took)
		}
	})
}
