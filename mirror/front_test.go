package mirror

import (
	"context"
	"testing"
	"time"

	"geomq/geo"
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
