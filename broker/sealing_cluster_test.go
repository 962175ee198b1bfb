package broker

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/broker/upgrade"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// sealCluster is a cluster whose brokers have no node, and so move seals only during moveSeals.
type sealCluster struct {
	*testing.T
	brokers []*Broker
}

func TestClusterSharesOneSealStream(t *testing.T) {
	t.Parallel()
	brokers := openBrokers(t, clusterConfigs(t))
	for _, b := range brokers {
		await(t, b.seals.AllReported)
		b.runUntilClose(t.Context(), b.seals.Maintain)
	}
	run := func(name string, test func(sealCluster)) {
		t.Run(name, func(t *testing.T) { test(sealCluster{t, brokers}) })
	}
	run("logs do not affect each other", sealCluster.checkIsolation)
	run("seals survive their move", sealCluster.checkMove)
	run("a backup has a stream for each log", sealCluster.checkBackup)
	run("a dedicated stream is authoritative", sealCluster.checkStaleSharedSeals)
}

// moveSeals runs the move at all brokers until the subtest ends.
func (c sealCluster) moveSeals() {
	var moving sync.WaitGroup
	c.Cleanup(moving.Wait)
	for _, b := range c.brokers {
		moving.Go(func() { upgrade.MoveSeals(c.Context(), b.seals) })
	}
}

// createDedicated gives a log an empty seal stream of its own, as old data has it.
func (c sealCluster) createDedicated(l *CommitLog) {
	ctx := deadline(c.T)
	shared, err := l.broker.api.StreamInfo(ctx, jsapi.SharedSeals)
	must.NoError(c, err)
	cfg := shared.Config
	cfg.Name = storage.SealStream(l.id)
	cfg.Subjects = []string{"geomq.seal." + l.broker.token(cfg.Name) + ".>"}
	cfg.SubjectTransform.Source = cfg.Subjects[0]
	must.NoError(c, jsapi.Retry(ctx, func() error { return l.broker.api.Create(ctx, cfg) }))
	c.awaitDedicated(l.id, true)
}

// open returns a new log with seals for the blocks.
func (c sealCluster) open(name geo.LogName, blocks ...geo.Block) *CommitLog {
	c.Helper()
	id := geo.CommitLog{Log: name, Queue: geo.SoleQueue, Origin: "eu-west"}
	l, err := c.brokers[0].OpenReplica(deadline(c.T), streams.ReplicaConfig{ID: id, Replicas: 3})
	must.NoError(c, err)
	l = atLeader(c.T, c.brokers, l)
	for _, block := range blocks {
		c.put(l, sealOf(block))
	}
	return l
}

func (c sealCluster) put(l *CommitLog, seal geo.Seal) {
	c.Helper()
	testkit.Await(c.T, time.Minute, func(ctx context.Context) error { return l.PutSeal(ctx, seal) })
}

// expect checks a log's seals at every broker.
func (c sealCluster) expect(id geo.CommitLog, want ...geo.Seal) {
	c.Helper()
	for _, b := range c.brokers {
		var got []geo.Seal
		testkit.Await(c.T, time.Minute, func(ctx context.Context) error {
			l, err := b.Lookup(ctx, id)
			if err == nil {
				got, err = l.Seals(ctx, 0, 1<<40)
			}
			return err
		})
		if !reflect.DeepEqual(got, want) {
			c.Fatalf("%s has the seals %v at %s, want %v", id, got, b.Name(), want)
		}
	}
}

func (c sealCluster) awaitDedicated(id geo.CommitLog, want bool) {
	c.Helper()
	for _, b := range c.brokers {
		testkit.Await(c.T, time.Minute, func(context.Context) error {
			if b.api.Assigned(storage.SealStream(id)) != want {
				return fmt.Errorf("%s has a dedicated stream at %s: %t", id, b.Name(), !want)
			}
			return nil
		})
	}
}

func (c sealCluster) checkIsolation() {
	ctx := deadline(c.T)
	a, b := c.open("A"), c.open("B")
	for _, block := range []geo.Block{0, 1, 2, 5000} {
		c.put(b, sealOf(block))
		c.put(a, sealOf(block))
	}
	if c.brokers[0].api.Assigned(storage.SealStream(a.id)) {
		c.Error("a new log has a dedicated stream")
	}
	if err := a.PutSeal(ctx, sealOf(0, 7)); !errors.Is(err, storage.ErrSealed) {
		c.Errorf("a different seal: %v, want ErrSealed", err)
	}
	must.NoError(c, a.TrimSeals(ctx, geo.BlockSize+1))
	must.NoError(c, a.DropSeals(ctx, 3*geo.BlockSize))
	c.expect(a.id, sealOf(1), sealOf(2))
	must.NoError(c, c.brokers[0].Remove(ctx, a.id))
	c.expect(c.open("A").id)

	var many []geo.Block // too many to remove individually
	for block := range geo.Block(300) {
		many = append(many, block)
	}
	large := c.open("LARGE", many...)
	must.NoError(c, large.TrimSeals(deadline(c.T), 299*geo.BlockSize+1))
	c.expect(large.id, sealOf(299))
	c.expect(b.id, sealOf(0), sealOf(1), sealOf(2), sealOf(5000))
}

func (c sealCluster) checkMove() {
	skipOnEngine(c.T, "dedicated streams for seals")
	l := c.open("MOVES")
	c.createDedicated(l)
	want := []geo.Seal{sealOf(3), sealOf(4), sealOf(900), sealOf(901)}
	for _, seal := range want {
		c.put(l, seal)
	}
	must.Get(l.broker.api.NewestAt(deadline(c.T), "GEOMQ-SEALS-MOVES@eu-west", "geomq.seal.3"))(c.T)
	c.expect(l.id, want...)

	c.moveSeals()
	await(c.T, func() bool { // seals are added throughout the move
		want = append(want, sealOf(want[len(want)-1].Block+1))
		c.put(l, want[len(want)-1])
		return !l.broker.api.Assigned(storage.SealStream(l.id))
	})
	c.expect(l.id, want...)
}

func (c sealCluster) checkBackup() {
	ctx := deadline(c.T)
	l := c.open("SAVED", 2, 3, 700)
	archives := c.brokers[1].Archives()
	var all []saved.Stream
	testkit.Await(c.T, time.Minute, func(ctx context.Context) (err error) {
		all, err = archives.Streams(ctx)
		return err
	})
	has := func(name string) bool {
		return slices.ContainsFunc(all, func(s saved.Stream) bool { return s.Name == name })
	}
	if has(jsapi.SharedSeals) || !has(storage.SealStream(l.id)) {
		c.Fatalf("the backup has the streams %v", all)
	}
	stream, err := archives.Stream(ctx, "", storage.SealStream(l.id))
	must.NoError(c, err)
	if stream.Range().Len()-stream.Gaps.Len() != 3 {
		c.Errorf("three seals have the sequences %v without %v", stream.Range(), stream.Gaps)
	}

	single := sealCluster{T: c.T, brokers: openBrokers(c.T, []Config{testConfig(c.T, "us-east")})}
	must.NoError(c, single.brokers[0].Archives().Restore(ctx, stream, func(yield func(*entry.Entry, error) bool) {
		err := archives.Messages(ctx, "", stream.Name, stream.Range(), func(e *entry.Entry) error {
			yield(e, nil)
			return nil
		})
		if err != nil {
			yield(nil, err)
		}
	}))
	restored, err := single.brokers[0].OpenReplica(ctx, streams.ReplicaConfig{ID: l.id})
	must.NoError(c, err)
	single.put(restored, sealOf(701))
	single.expect(l.id, sealOf(2), sealOf(3), sealOf(700), sealOf(701))
}

// The shared stream may have seals from an interrupted move, and a recovery may since have sealed a block differently.
func (c sealCluster) checkStaleSharedSeals() {
	skipOnEngine(c.T, "dedicated streams for seals")
	ctx := deadline(c.T)
	l := c.open("OLD", 0, 1)
	c.createDedicated(l)
	c.expect(l.id)
	if err := l.PutSeal(ctx, sealOf(2)); err == nil {
		c.Fatal("a writer has continued after the seals that are now missing")
	}
	c.put(l, sealOf(0, 7))
	c.put(l, sealOf(1))

	c.moveSeals()
	c.awaitDedicated(l.id, false)
	c.expect(l.id, sealOf(0, 7), sealOf(1))
}
