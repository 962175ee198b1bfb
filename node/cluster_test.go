package node_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geotest"
	"geomq/geotest/sidebyside"
)

// newCluster is a region us-east of three brokers, which go by the names of
// regions in the world, and a region eu-west of one.
func newCluster(t *testing.T, changes ...func(*configs.Config)) (w *world, brokers []geo.Region) {
	t.Helper()
	sidebyside.SkipInShort(t)
	sidebyside.Deploy(t, 4)
	w = emptyWorld(t)
	data, seed := t.TempDir(), geotest.FreePort(t)
	routes := []string{geotest.FreePort(t), geotest.FreePort(t), geotest.FreePort(t)}
	add := func(name geo.Region, region geo.Region, adjust func(*configs.Config)) {
		cfg := configs.Defaults()
		cfg.Region, cfg.Regions, cfg.Node = region, []geo.Region{"us-east", "eu-west"}, string(name)
		cfg.Data = filepath.Join(data, string(name))
		cfg.Listen = listen(t)
		cfg.Gossip.Join = []string{seed}
		cfg.Link.Heartbeat = heartbeat
		cfg.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}}
		adjust(&cfg)
		for _, change := range changes {
			change(&cfg)
		}
		cfg.FillDefaults()
		w.cfgs[name] = &cfg
		w.start(name)
	}
	add("eu-west", "eu-west", func(cfg *configs.Config) { cfg.Listen.Gossip = seed })
	for i := range routes {
		name := geo.Region(fmt.Sprintf("us-east-%d", i+1))
		add(name, "us-east", func(c *configs.Config) {
			c.Listen.Cluster, c.Broker.Brokers, c.Broker.Routes = routes[i], len(routes), routes
		})
		brokers = append(brokers, name)
	}
	for name := range w.nodes {
		w.await(name)
	}
	return w, brokers
}

// leader is the node that leads us-east's log.
func (w *world) leader(at geo.Region) (leader geo.Region) {
	w.t.Helper()
	geotest.Await(w.t, startPatience, func(ctx context.Context) error {
		log, err := w.nodes[at].Broker().Lookup(ctx, orders)
		if err != nil {
			return err
		}
		name, err := log.Leader(ctx)
		if leader = geo.Region(name); err == nil && name == "" {
			err = errors.New("nobody leads")
		}
		return err
	})
	return leader
}

// TestAClusterWhoseNodesHaveTroubles: each of them is heard, whoever leads the
// control log, and a fence for one node's disk does not outlive that node's lead.
func TestAClusterWhoseNodesHaveTroubles(t *testing.T) {
	sidebyside.Long(t)
	w, brokers := newCluster(t)
	for _, name := range brokers {
		w.nodes[name].Event(note("trouble of "+string(name), "trouble of "+string(name)))
	}
	for _, name := range brokers {
		w.awaitEvent("eu-west", "us-east", "trouble of "+string(name))
	}
	last := w.publish(w.client(brokers[0]), 50)
	w.holds("eu-west", orders.Stream(), last)

	// The control log has lost the fence that its writers need, as when its lead moves
	// while it is opened. It loses it once more while its leader puts it up again.
	control, err := w.nodes[brokers[0]].Broker().Lookup(t.Context(), geo.ControlLog("us-east"))
	if err != nil {
		t.Fatal(err)
	}
	soon, cancel := context.WithTimeout(t.Context(), startPatience)
	defer cancel()
	for range 2 {
		for fenced := false; !fenced && err == nil; time.Sleep(time.Millisecond) {
			fenced, err = control.Fenced(soon)
		}
		if err == nil {
			err = control.Unfence(soon, []geo.Topic{"nobody.writes.here"})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range brokers {
		w.nodes[name].Event(note("fence seen by "+string(name), "fence seen by "+string(name)))
	}
	for _, name := range brokers {
		w.awaitEvent("eu-west", "us-east", "fence seen by "+string(name))
	}

	// A full disk moves the work to brokers that have room; nobody is refused.
	full := w.leader(brokers[0])
	other := brokers[0]
	if other == full {
		other = brokers[1]
	}
	js := w.client(other)
	w.free(full, 3)
	geotest.Await(t, startPatience, func(context.Context) error {
		if w.leader(other) == full {
			return fmt.Errorf("%s still leads, with a full disk", full)
		}
		return nil
	})
	last = max(last, w.taken(js))

	// With all disks full producers are refused, until one that has room leads.
	for _, name := range brokers {
		w.free(name, 3)
	}
	last = max(last, w.refused(js))
	w.awaitEvent("eu-west", "us-east", "producers are refused")
	full = w.leader(brokers[0])
	if other = brokers[0]; other == full {
		other = brokers[1]
	}
	js = w.client(other)
	for _, name := range brokers {
		if name != full {
			w.free(name, 50)
		}
	}
	w.stops[full]()
	next := uint64(0)
	geotest.Await(t, startPatience, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		ack, err := js.Publish(ctx, "orders.x", []byte("again"), jetstream.WithRetryAttempts(0))
		if err == nil {
			next = ack.Sequence
		}
		return err
	})
	if next <= last {
		t.Errorf("offset %d was given behind %d", next, last)
	}
	w.holds("eu-west", orders.Stream(), next)
}

// TestLogsOfSeveralBrokers shares one cluster among its stories: it takes seconds to start.
func TestLogsOfSeveralBrokers(t *testing.T) {
	sidebyside.RunInShort(t)
	sidebyside.Long(t)
	w, brokers := newCluster(t)
	eachBrokerKeepsItsNoteAhead(t, w, brokers)
	aLeadIsLostInTheMiddleOfAnEpoch(t, w, brokers)
	anOpenLogGetsItsCopiesBack(t, w, brokers)
	eachBrokerHasOtherRegionsControlLogs(t, w, brokers)
}

// eachBrokerKeepsItsNoteAhead of a log that another one leads, and at rest none keeps asking JetStream for it.
func eachBrokerKeepsItsNoteAhead(t *testing.T, w *world, brokers []geo.Region) {
	t.Helper()
	js := w.client(brokers[0])
	w.publish(js, 1)
	promised := map[geo.Region]geo.Offset{}
	for _, name := range brokers {
		geotest.Await(t, startPatience, func(context.Context) error {
			if promised[name] = w.nodes[name].Promised(orders); promised[name] == 0 {
				return fmt.Errorf("%s has no note", name)
			}
			return nil
		})
	}
	for range 30 { // more than half of a note's headroom
		for range 999 {
			if err := js.Conn().Publish("orders.created", nil); err != nil {
				t.Fatal(err)
			}
		}
		w.publish(js, 1)
	}
	for name, before := range promised {
		geotest.Await(t, startPatience, func(context.Context) error {
			if w.nodes[name].Promised(orders) <= before {
				return fmt.Errorf("the note of %s stays at %d", name, before)
			}
			return nil
		})
	}
	// Two brokers that asked for the ends of this log and the control log would do so 27 times a second.
	const span, most = 3 * time.Second, 20
	geotest.Await(t, startPatience, func(ctx context.Context) error {
		before, err := js.AccountInfo(ctx)
		if err != nil {
			return err
		}
		time.Sleep(span) // in which brokers tell each other their counts twice
		after, err := js.AccountInfo(ctx)
		if err != nil {
			return err
		}
		if asked := float64(after.API.Total-before.API.Total) / span.Seconds(); asked > most {
			return fmt.Errorf("at rest JetStream is asked %.0f times a second", asked)
		}
		return nil
	})
}

// aLeadIsLostInTheMiddleOfAnEpoch: who led the log before had put up its fence and
// recorded a new epoch, and not made its holes yet. Nobody may write into them.
func aLeadIsLostInTheMiddleOfAnEpoch(t *testing.T, w *world, brokers []geo.Region) {
	t.Helper()
	js := w.client(brokers[0])
	last := geo.Offset(w.publish(js, 50))
	log, err := w.nodes[w.leader(brokers[0])].Broker().Lookup(t.Context(), orders)
	if err != nil {
		t.Fatal(err)
	}
	extent, err := log.Extent(t.Context())
	if err == nil {
		_, err = log.Fence(t.Context())
	}
	next := geo.Epoch{Number: extent.Epochs.Latest().Number + 1, PrevEnd: last, First: last + 1000}
	if err == nil {
		err = log.SetEpochs(t.Context(), append(extent.Epochs, next))
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := geo.Offset(w.taken(js)); got < next.First {
		t.Errorf("offset %d was given, which lies in front of the epoch that begins at %d", got, next.First)
	}
	w.holds("eu-west", orders.Stream(), uint64(next.First))
}

// anOpenLogGetsItsCopiesBack: after a power cut they were given up, and a broker that had only lost
// its connections to the others was not there to take one again. It doesn't start, and asks for none.
func anOpenLogGetsItsCopiesBack(t *testing.T, w *world, brokers []geo.Region) {
	t.Helper()
	w.keptBy(brokers[0], orders, 3)
	log, err := w.nodes[brokers[0]].Broker().Lookup(t.Context(), orders)
	if err != nil {
		t.Fatal(err)
	}
	if err := log.KeepCopies(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	w.keptBy(brokers[0], orders, 1)
	w.keptBy(brokers[0], orders, 3)
}

// keptBy waits until so many of a region's brokers keep a log, and three or more each other one.
func (w *world) keptBy(at geo.Region, id geo.CommitLog, want int) {
	w.t.Helper()
	geotest.Await(w.t, startPatience, func(ctx context.Context) error {
		held, err := w.nodes[at].Broker().CommitLogs(ctx)
		if err == nil && !slices.ContainsFunc(held, func(h broker.Held) bool { return h.ID == id }) {
			err = fmt.Errorf("%s is not there", id)
		}
		for _, h := range held {
			behind := slices.ContainsFunc(h.Copies, func(c broker.Copy) bool { return !c.Leads && !c.InSync })
			if len(h.Copies) != want && h.ID == id || len(h.Copies) < 3 && h.ID != id || behind {
				err = fmt.Errorf("%s is kept by %+v", h.ID, h.Copies)
			}
		}
		return err
	})
}

// eachBrokerHasOtherRegionsControlLogs, also where an older version kept them once; nothing
// of them is lost on the way.
func eachBrokerHasOtherRegionsControlLogs(t *testing.T, w *world, brokers []geo.Region) {
	t.Helper()
	control := geo.ControlLog("eu-west")
	w.keptBy(brokers[0], control, 3)
	log, err := w.nodes[brokers[0]].Broker().Lookup(t.Context(), control)
	if err != nil {
		t.Fatal(err)
	}
	before, err := log.Extent(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := log.KeepCopies(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	w.keptBy(brokers[0], control, 1)
	w.nodes["eu-west"].Event(note("while it is copied", "while it is copied"))
	w.awaitEvent(brokers[0], "eu-west", "while it is copied")
	w.keptBy(brokers[0], control, 3)
	if now, err := log.Extent(t.Context()); err != nil || now.Entries <= before.Entries {
		t.Errorf("%+v was %+v: %v", now, before, err)
	}
	leader, err := log.Leader(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w.stops[geo.Region(leader)]()
	w.nodes["eu-west"].Event(note("without a broker", "without a broker"))
	for _, name := range brokers {
		if string(name) != leader {
			w.awaitEvent(name, "eu-west", "without a broker")
		}
	}
}
