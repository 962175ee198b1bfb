//go:build slow

package broker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/testkit"
)

var remoteOrders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}

// The Raft snapshots of all brokers have reached their disks, but the entries that they cover have not.
func TestSlowClusterRecoversWhenAllCopiesEndBeforeTheirSnapshots(t *testing.T) {
	skipOnEngine(t, "Raft logs that are not synced")
	cfgs, older := writeTwoGenerations(t)
	for i, cfg := range cfgs {
		replaceDir(t, datadir.Stream(cfg.Data, remoteOrders.Stream()), datadir.Stream(older[i], remoteOrders.Stream()))
	}
	brokers := openAfterPowerLoss(t, cfgs)
	awaitLeadership(t, brokers[0])
	appendAll(t, openAtLeader(t, brokers), storage.AppenderConfig{Last: 10}, makeEntries(11, 30))
	awaitAllCopies(t, brokers, 30, 30)
}

// The leader's copy has entries that all Raft logs have lost. Its followers cannot apply the gap that it proposes next.
func TestSlowClusterRecoversWhenLeaderIsAheadOfItsRaftLog(t *testing.T) {
	skipOnEngine(t, "Raft logs that are not synced")
	cfgs, older := writeTwoGenerations(t)
	replaceDir(t, datadir.Stream(older[0], remoteOrders.Stream()), datadir.Stream(cfgs[0].Data, remoteOrders.Stream()))
	for i, cfg := range cfgs {
		replaceDir(t, cfg.Data, older[i])
	}
	brokers := openAfterPowerLoss(t, cfgs)
	awaitLeadership(t, brokers[0])
	skip(t, openAtLeader(t, brokers), 20, 25)
	awaitAllCopies(t, brokers, 25, 20)
}

// writeTwoGenerations leaves a stopped cluster with 20 entries. It also returns copies of its data directories with 10.
func writeTwoGenerations(t *testing.T) (cfgs []Config, older []string) {
	cfgs = clusterConfigs(t)
	appendTen := func(last geo.Offset) {
		brokers := openBrokers(t, cfgs)
		appendAll(t, openAtLeader(t, brokers), storage.AppenderConfig{Last: last}, makeEntries(last+1, last+10))
		awaitAllCopies(t, brokers, last+10, uint64(last+10))
		for _, b := range brokers {
			if err := b.server().JetStreamSnapshotStream(datadir.AppAccount, remoteOrders.Stream()); err != nil {
				t.Fatal(err)
			}
		}
		for _, b := range brokers {
			b.Close()
		}
	}
	appendTen(0)
	for _, cfg := range cfgs {
		dir := filepath.Join(t.TempDir(), "older")
		replaceDir(t, dir, cfg.Data)
		older = append(older, dir)
	}
	appendTen(10)
	return cfgs, older
}

func replaceDir(t *testing.T, dir, source string) {
	t.Helper()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(dir, os.DirFS(source)); err != nil {
		t.Fatal(err)
	}
}

func openAtLeader(t *testing.T, brokers []*Broker) *CommitLog {
	t.Helper()
	l, err := brokers[0].OpenReplica(deadline(t), streams.ReplicaConfig{ID: remoteOrders, Replicas: len(brokers)})
	if err != nil {
		t.Fatal(err)
	}
	return atLeader(t, brokers, l)
}

// openAfterPowerLoss starts the brokers, and restarts each whenever it fails, as a node does.
func openAfterPowerLoss(t *testing.T, cfgs []Config) []*Broker {
	for i := range cfgs {
		cfgs[i].Noted = func(geo.CommitLog) (seen, ceiling geo.Offset) { return 0, 0 }
	}
	brokers := openBrokers(t, cfgs)
	var supervisors sync.WaitGroup
	t.Cleanup(supervisors.Wait)
	for _, b := range brokers {
		supervisors.Go(func() {
			for sys.Sleep(t.Context(), time.Second) {
				if err := b.engine.Failing(); err != nil {
					t.Logf("%v; the restart returned %v", err, b.Restart(t.Context()))
				}
			}
		})
	}
	return brokers
}

// awaitLeadership makes b the leader of the log.
func awaitLeadership(t *testing.T, b *Broker) {
	t.Helper()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		l, err := b.Lookup(ctx, remoteOrders)
		if err != nil || writesDirectly(l) {
			return err
		}
		err = b.TakeLead(ctx, remoteOrders)
		return fmt.Errorf("%s does not lead %s; the transfer returned %v", b.Name(), remoteOrders, err)
	})
}

func awaitAllCopies(t *testing.T, brokers []*Broker, last geo.Offset, entries uint64) {
	t.Helper()
	testkit.Await(t, 30*time.Second, func(context.Context) error {
		for _, b := range brokers {
			own, err := b.OwnCopies()
			if err != nil {
				return err
			}
			if has := own[remoteOrders].Extent; has.Last != last || has.Entries != entries {
				return fmt.Errorf("%s has %+v, not %d entries through %d", b.Name(), has, entries, last)
			}
		}
		return nil
	})
}
