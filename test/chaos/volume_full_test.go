//go:build slow && volumes

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// TestSlowVolumeLab runs the volume mix with each topology and flush mode.
func TestSlowVolumeLab(t *testing.T) {
	first := testkit.Seed(t)
	for i := range uint64(6) {
		t.Run(fmt.Sprint(first+i), func(t *testing.T) { volumeMix.run(t, first+i, 90*time.Second) })
	}
}

// All volumes of a region that `geomq init` has generated fail while replication lags, and are mounted again. Every
// acknowledged message was on disk, so none is lost, and the status raises no alarm.
func TestSlowGeneratedRegionSurvivesFailedVolumes(t *testing.T) {
	needLoopDevices(t)
	for origin, replica := range map[string]string{"west": "east", "east": "west"} {
		t.Run(origin, func(t *testing.T) {
			g := startGenerated(t, generatedOptions{edit: withTwoQueues})
			events := testkit.Events(t, 6000)
			acked := map[uint64][]byte{}
			g.publishEvents(origin, events[:3000], acked)
			g.awaitAcknowledged(origin, replica, acked)
			g.mustRun("link", "pause", origin+":"+replica, "--anyway", "--yes", "--reason", "lag")
			g.publishEvents(origin, events[3000:4000], acked)

			g.failVolumes(origin)
			g.publishEvents(origin, events[4000:], acked)
			testkit.Await(t, time.Minute, func(context.Context) error { return g.try("link", "resume", origin+":"+replica, "--yes") })

			g.awaitAcknowledged(origin, replica, acked)
			testkit.Await(t, time.Minute, func(context.Context) error { return g.try("verify") })
			testkit.Await(t, time.Minute, func(context.Context) error { return g.try("status") })
		})
	}
}

// The second failure finds the members that have rejoined after the first one.
func TestSlowClusterSurvivesRepeatedVolumeFailures(t *testing.T) {
	needLoopDevices(t)
	g := startGenerated(t, generatedOptions{edit: withTwoQueues})
	acked := map[uint64][]byte{}
	for events := range slices.Chunk(testkit.Events(t, 400), 200) {
		g.publishEvents("east", events, acked)
		g.awaitAcknowledged("east", "west", acked)
		g.failVolumes("east")
		g.awaitHealthy()
	}
	g.awaitAcknowledged("east", "east", acked)
	testkit.Await(t, time.Minute, func(context.Context) error { return g.try("verify") })
}

// failVolumes makes all volumes of a region fail, and restarts its nodes on new mounts.
func (g *generated) failVolumes(region string) {
	for _, node := range g.nodes(region) {
		node.volume.fail(g.t)
	}
	for _, node := range g.nodes(region) {
		node.process.Kill()
	}
	for _, node := range g.nodes(region) {
		node.volume.remount(g.t)
		g.start(node)
	}
}

// connectTo connects the team shop to a node of a region, so that no gateway moves it.
func (g *generated) connectTo(region string) (js jetstream.JetStream) {
	testkit.Await(g.t, time.Minute, func(context.Context) error {
		conn, err := g.dial(teams[0], g.nodes(region)[0].address())
		if err != nil {
			return err
		}
		js, err = jetstream.New(conn)
		return err
	})
	return js
}

// publishEvents publishes events in a region, and adds their bodies to acked, by offset.
func (g *generated) publishEvents(region string, events []testkit.Event, acked map[uint64][]byte) {
	js := g.connectTo(region)
	defer js.Conn().Close()
	for _, event := range events {
		var ack *jetstream.PubAck
		testkit.Await(g.t, 3*time.Minute, func(context.Context) (err error) {
			ack, err = js.Publish(g.t.Context(), teams[0].subject, event.Body, jetstream.WithMsgID(fmt.Sprint(len(acked))))
			return err
		})
		if acked[ack.Sequence] != nil {
			g.t.Fatalf("I4: offset %d of %s was acknowledged again", ack.Sequence, ack.Stream)
		}
		acked[ack.Sequence] = event.Body
	}
}

// awaitAcknowledged waits until a replica has every acknowledged message.
func (g *generated) awaitAcknowledged(origin, replica string, acked map[uint64][]byte) {
	js := g.connectTo(replica)
	defer js.Conn().Close()
	last := slices.Max(slices.Collect(maps.Keys(acked)))
	testkit.Await(g.t, 2*time.Minute, func(context.Context) error {
		log, err := js.Stream(g.t.Context(), stream(origin))
		if err != nil {
			return err
		}
		if _, err := log.GetMsg(g.t.Context(), last); err != nil {
			return err
		}
		missing := 0
		for offset, body := range acked {
			stored, err := log.GetMsg(g.t.Context(), offset)
			switch {
			case errors.Is(err, jetstream.ErrMsgNotFound):
				missing++
			case err != nil:
				return err
			case !bytes.Equal(stored.Data, body):
				g.t.Fatalf("I4: %s has another message at offset %d of %s", replica, offset, stream(origin))
			}
		}
		if missing > 0 {
			return fmt.Errorf("I1: %s is missing %d acknowledged messages of %s", replica, missing, stream(origin))
		}
		return nil
	})
}
