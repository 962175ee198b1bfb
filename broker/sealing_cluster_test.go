package broker

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// sealCluster is a cluster whose brokers have no node.
type sealCluster struct {
	*testing.T
	brokers []*Broker
}

func TestSealsInACluster(t *testing.T) {
	t.Parallel()
	brokers := openBrokers(t, clusterConfigs(t))
	run := func(name string, test func(sealCluster)) {
		t.Run(name, func(t *testing.T) { test(sealCluster{t, brokers}) })
	}
	run("logs do not affect each other", sealCluster.checkIsolation)
	run("a backup has a stream for each log", sealCluster.checkBackup)
}

// open returns a new log with seals for the blocks.
func (c sealCluster) open(name geo.LogName, blocks ...geo.Block) *CommitLog {
	c.Helper()
	id := geo.CommitLog{Log: name, Queue: geo.SoleQueue, Origin: "eu-west"}
	l, err := c.brokers[0].OpenReplica(deadline(c.T), logdef.ReplicaConfig{ID: id, Replicas: 3})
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

func (c sealCluster) checkIsolation() {
	ctx := deadline(c.T)
	a, b := c.open("A"), c.open("B")
	for _, block := range []geo.Block{0, 1, 2, 5000} {
		c.put(b, sealOf(block))
		c.put(a, sealOf(block))
	}
	if err := a.PutSeal(ctx, sealOf(0, 7)); !errors.Is(err, logstore.ErrSealed) {
		c.Errorf("a different seal: %v, want ErrSealed", err)
	}
	must.NoError(c, a.TrimSeals(ctx, geo.BlockSize+1))
	must.NoError(c, a.DropSeals(ctx, 3*geo.BlockSize))
	c.expect(a.id, sealOf(1), sealOf(2))
	must.NoError(c, c.brokers[0].Remove(ctx, a.id))
	c.expect(c.open("A").id)

	var many []geo.Block
	for block := range geo.Block(300) {
		many = append(many, block)
	}
	large := c.open("LARGE", many...)
	must.NoError(c, large.TrimSeals(deadline(c.T), 299*geo.BlockSize+1))
	c.expect(large.id, sealOf(299))
	c.expect(b.id, sealOf(0), sealOf(1), sealOf(2), sealOf(5000))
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
	if !has(logstore.SealStream(l.id)) {
		c.Fatalf("the backup has the streams %v", all)
	}
	stream, err := archives.Stream(ctx, "", logstore.SealStream(l.id))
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
	restored, err := single.brokers[0].OpenReplica(ctx, logdef.ReplicaConfig{ID: l.id})
	must.NoError(c, err)
	single.put(restored, sealOf(701))
	single.expect(l.id, sealOf(2), sealOf(3), sealOf(700), sealOf(701))
}
