package private

import (
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// recorder is a BoundsObserver that keeps the last notification.
type recorder struct {
	*Tracker
	bounds Bounds
	reused chan geo.Offset
}

func (r *recorder) EndSynced(geo.Offset)           {}
func (r *recorder) FloorMoved()                    { r.bounds, _ = r.Bounds() }
func (r *recorder) EndReused(offset, _ geo.Offset) { r.reused <- offset }

func (s *fileServer) track(t *testing.T) *recorder {
	t.Helper()
	found, err := StreamOf(s.server, server.DEFAULT_GLOBAL_ACCOUNT, stream)
	must.NoError(t, err)
	r := &recorder{reused: make(chan geo.Offset, 1)}
	r.Tracker, err = NewTracker(found, r)
	must.NoError(t, err)
	r.Start()
	return r
}

// connect returns a client that has published n messages.
func (s *fileServer) connect(t *testing.T, n int) jetstream.JetStream {
	t.Helper()
	conn, err := nats.Connect("", nats.InProcessServer(s.server))
	must.NoError(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	must.NoError(t, err)
	for range n {
		_, err := js.Publish(t.Context(), "events.a", make([]byte, 70))
		must.NoError(t, err)
	}
	return js
}

// Before retention removes a file, the observer has recorded a floor that is beyond it.
func TestTrackerFollowsRetention(t *testing.T) {
	s := startFileServer(t, t.TempDir(), 100)
	defer natstest.Stop(s.server)
	r := s.track(t)
	removed := 0
	for range 400 {
		known := r.bounds
		before, _ := s.BlockNumbers()
		s.publish(t, 1)
		if after, _ := s.BlockNumbers(); after == before {
			continue
		}
		removed++
		head, err := s.files.Head()
		if err != nil || known.Floor != head.First || r.bounds.FloorBlock != head.Block {
			t.Fatalf("the files begin with %+v, but the bounds were %+v and are %+v: %v", head, known, r.bounds, err)
		}
	}
	if removed == 0 || r.End() != 400 {
		t.Errorf("%d files were removed, and the end is %d", removed, r.End())
	}
}

// The server logs no warning if a file ends at a record's boundary, and simply continues after that record.
func TestTruncatedStreamReusesNoSequence(t *testing.T) {
	truncated := func(t *testing.T) (*recorder, jetstream.JetStream) {
		s := startFileServer(t, t.TempDir(), -1)
		t.Cleanup(func() { natstest.Stop(s.server) })
		r, js := s.track(t), s.connect(t, 20)
		s.dropCaches()
		must.NoError(t, os.Truncate(blockPath(s.files.msgs(), 1), 5*int64(recordSize(len("events.a"), 0, 70))))
		_, err := s.LoadMsg(1, nil)
		must.NoError(t, err)
		s.recount()
		if end := EndOf(s); end != 5 {
			t.Fatalf("the store ends at %d", end)
		}
		return r, js
	}
	t.Run("the end is restored in time", func(t *testing.T) {
		r, js := truncated(t)
		lost, err := r.RestoreEnd()
		must.NoError(t, err)
		ack, err := js.Publish(t.Context(), "events.a", nil)
		if err != nil || ack.Sequence != 21 || lost != (geo.Range{First: 6, Last: 20}) {
			t.Errorf("offsets %s were skipped, and the reply is %+v, %v", lost, ack, err)
		}
	})
	t.Run("a producer is faster", func(t *testing.T) {
		r, js := truncated(t)
		future, err := js.PublishAsync("events.a", nil)
		must.NoError(t, err)
		select {
		case ack := <-future.Ok():
			t.Fatalf("offset %d was acknowledged again", ack.Sequence)
		case offset := <-r.reused:
			if _, err := r.LoadMsg(uint64(offset), nil); offset != 6 || err == nil {
				t.Errorf("offset %d was reused, and loading it returns %v", offset, err)
			}
		}
		select {
		case ack := <-future.Ok():
			t.Errorf("offset %d was acknowledged again", ack.Sequence)
		case <-time.After(100 * time.Millisecond):
		}
	})
}
