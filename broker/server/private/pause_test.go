package private

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"
	"weak"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/must"
)

func TestDeletedConsumerIsFreedAfterStopPauseTimer(t *testing.T) {
	s := newSyncedStream(t, jetstream.StreamConfig{}, false)
	const count = 100
	var deleted []weak.Pointer[byte]
	until := time.Now().Add(2 * indefinitePause)
	for i := range count {
		name := fmt.Sprint("c", i)
		_, err := s.js.CreateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: name, PauseUntil: &until})
		must.NoError(t, err)
		r, err := returnsOf(s.Stream, name)
		must.NoError(t, err)
		deleted = append(deleted, weak.Make((*byte)(r.at)))
		must.NoError(t, GroupConsumer{Stream: s.Stream, Name: name}.StopPauseTimer())
		must.NoError(t, s.js.DeleteConsumer(t.Context(), stream, name))
	}

	// The runtime discards stopped timers in batches, so a few consumers may remain.
	deadline := time.Now().Add(10 * time.Second)
	for len(deleted) > count/2 && time.Now().Before(deadline) {
		runtime.GC()
		deleted = slices.DeleteFunc(deleted, func(p weak.Pointer[byte]) bool { return p.Value() == nil })
	}
	if len(deleted) > count/2 {
		t.Errorf("%d of %d deleted consumers are still in memory", len(deleted), count)
	}
}
