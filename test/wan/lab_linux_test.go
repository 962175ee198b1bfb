//go:build slow && wan

package wan

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/testkit/netlab"
)

// TestSlowPacketLab applies each fault of a path once, in a random order and to random paths, while all regions publish. East
// is a cluster, which also loses a broker during every third fault.
func TestSlowPacketLab(t *testing.T) {
	d := deploy(t, typical, "", 3, 1, 1)
	rng := rand.New(rand.NewPCG(d.seed, 0))
	events := testkit.Events(t, 5000)
	ctx, stop := context.WithCancel(t.Context())
	var producers sync.WaitGroup
	defer producers.Wait()
	defer stop()
	var histories []*history
	for region, name := range regionNames {
		js := d.connect(region)
		for _, log := range []string{"LIVE", "PAY"} {
			h := &history{t: t, log: log, origin: name, acked: map[uint64][]byte{}}
			histories = append(histories, h)
			producers.Go(func() { h.publish(ctx, js, events) })
		}
	}

	faults := []netlab.Path{
		withLoss(typical, 0.01), withLoss(typical, 0.05), withLoss(typical, 0.3), withLoss(typical, 1),
		{RoundTrip: 400 * time.Millisecond, Rate: typical.Rate},
		{RoundTrip: typical.RoundTrip, Rate: netlab.Mbit / 4, Queue: 2 * time.Second},
		{RoundTrip: typical.RoundTrip, Rate: typical.Rate, MTU: 1400},
	}
	for round, i := range rng.Perm(len(faults)) {
		pair := rng.Perm(len(regionNames))
		t.Logf("%s and %s: %+v", regionNames[pair[0]], regionNames[pair[1]], faults[i])
		d.Set(pair[0], pair[1], faults[i])
		d.fill("BULK", 1e6)
		broker := d.nodes[east][1+rng.IntN(2)]
		if round%3 == 0 {
			broker.process.Kill()
		}
		time.Sleep(10 * time.Second)
		if round%3 == 0 {
			d.start(broker)
			d.awaitOutput(east, fmt.Sprintf("geomq status --admin https://%s:8300", broker.Address), "REGION")
		}
		d.SetAll(typical)
	}
	d.awaitHealthy(5 * time.Minute) // a link returns to a lossy path only after hundreds of packets
	stop()
	producers.Wait()
	for region := range regionNames {
		js := d.connect(region)
		for _, h := range histories {
			d.await(time.Minute, func() error { return h.check(js) })
		}
	}
	d.mustRun(west, "geomq verify")
}

// history has the acknowledged messages of the only producer of a log in one region.
type history struct {
	t           *testing.T
	log, origin string
	acked       map[uint64][]byte // by offset
	last        uint64
}

// publish retries each event until it is acknowledged or ctx is cancelled.
func (h *history) publish(ctx context.Context, js jetstream.JetStream, events []testkit.Event) {
	for sys.Sleep(ctx, 50*time.Millisecond) {
		body := events[len(h.acked)%len(events)].Body
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		ack, err := js.Publish(attempt, h.log+".x", body, jetstream.WithMsgID(fmt.Sprint(h.origin, len(h.acked))))
		cancel()
		if err != nil {
			continue
		}
		if ack.Sequence <= h.last {
			h.t.Errorf("I3: %s acknowledged offset %d after %d", ack.Stream, ack.Sequence, h.last)
		}
		h.acked[ack.Sequence] = body
		h.last = ack.Sequence
	}
	h.t.Logf("%s@%s acknowledged %d messages", h.log, h.origin, len(h.acked))
	if len(h.acked) < 50 {
		h.t.Error("that is too few")
	}
}

// check returns an error unless a region has each acknowledged message at its offset.
func (h *history) check(js jetstream.JetStream) error {
	name := h.log + "@" + h.origin
	stream, err := js.Stream(h.t.Context(), name)
	if err != nil {
		return err
	}
	for offset, body := range h.acked {
		stored, err := stream.GetMsg(h.t.Context(), offset)
		if err != nil {
			return fmt.Errorf("I1: offset %d of %s: %w", offset, name, err)
		}
		if !bytes.Equal(stored.Data, body) {
			h.t.Fatalf("I4: offset %d of %s has another message", offset, name)
		}
	}
	return nil
}
