package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"geomq/broker/log/logstore"
	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func shortOpenWait(c *configs.Config) { c.Broker.OpenWait = time.Second }

func (w *deployment) storage(name geo.Region) *logstore.Store { return w.nodes[name].Broker().Store() }

// damage turns exactly some offsets of a part into damage at running nodes.
func (w *deployment) damage(id geo.CommitLog, offsets geo.Range, nodes ...geo.Region) {
	w.t.Helper()
	clusters := map[geo.Region][]storetest.Broker{}
	for _, name := range nodes {
		cluster := name
		if w.storage(name).Replicated(id) {
			cluster = w.cfgs[name].Region
		}
		clusters[cluster] = append(clusters[cluster], storetest.Broker{Data: w.cfgs[name].Data, Store: w.storage(name)})
		testkit.Await(w.t, startTimeout, func(context.Context) error {
			files, err := w.storage(name).Copy(id)
			if err == nil && files.Range().Last < offsets.Last {
				err = fmt.Errorf("%s in %s ends at %d", id, name, files.Range().Last)
			}
			return err
		})
	}
	var damaging sync.WaitGroup // otherwise one holder could repair another
	for _, brokers := range clusters {
		damaging.Go(func() { storetest.Lose(w.t, id, geo.Ranges{offsets}, brokers...) })
	}
	damaging.Wait()
}

// corruptChunk corrupts the chunk with an offset while its node is stopped.
func (w *deployment) corruptChunk(name geo.Region, id geo.CommitLog, offset geo.Offset) {
	w.t.Helper()
	w.stop(name)
	storetest.Corrupt(w.t, w.cfgs[name].Data, id, offset)
	w.up(name)
}

// awaitIntact waits until a node's copy of a part has no damage on its disk.
func (w *deployment) awaitIntact(name geo.Region, id geo.CommitLog) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		files, err := w.storage(name).Copy(id)
		if err == nil {
			err = files.Verify(ctx, files.Range())
		}
		if err == nil && len(files.Damaged()) > 0 {
			err = fmt.Errorf("offsets %s of %s are damaged in %s", files.Damaged(), id, name)
		}
		return err
	})
}

func (w *deployment) mustDelete(offsets ...geo.Range) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error { // a new log queries all regions first
		_, err := w.delete(offsets...)
		return err
	})
}

// No reader meets these chunks. The second has no seal, and the first a deleted entry, which must not return.
func TestScrubbedChunksAreRestoredFromAnotherRegion(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.fillAndSeal()
	w.mustDelete(one(7))
	w.awaitDeletions("eu-west", 1)
	want := w.held("us-east")
	w.corruptChunk("us-east", orders, 7)
	w.corruptChunk("eu-west", orders, 2100)
	w.awaitEvent("us-east", "us-east", "are restored from eu-west")
	w.awaitEvent("eu-west", "eu-west", "are restored from us-east")
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		w.awaitIntact(region, orders)
		if !reflect.DeepEqual(w.held(region), want) {
			t.Errorf("%s has other entries than before", region)
		}
	}
}

// Both regions have other damage in one sealed block, and the origin is down.
func TestDamagedReplicasRepairEachOther(t *testing.T) {
	t.Parallel()
	w := newFilled(t)
	w.holds("eu-west", orders.Stream(), w.publish(w.client("us-east"), 200))
	w.awaitSealed("eu-west", "ap-south")
	w.stop("us-east")
	w.damage(orders, geo.Range{First: 300, Last: 420}, "eu-west")
	w.damage(orders, geo.Range{First: 600, Last: 620}, "ap-south")
	w.awaitIntact("eu-west", orders)
	w.awaitIntact("ap-south", orders)
	w.wantOffsets(w.awaitEqual("eu-west", "ap-south")[:1024], upTo(1024))
}

// The oldest entries that remain do not look trimmed, and wait for a region that has them.
func TestDamagedFrontIsRestored(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, shortOpenWait, "us-east", "eu-west")
	w.holds("eu-west", orders.Stream(), w.publish(w.client("us-east"), 20))
	w.mustDelete(one(20))
	w.stop("eu-west")
	w.damage(orders, geo.Range{First: 3, Last: 5}, "us-east")
	w.mustDelete(geo.Range{First: 1, Last: 2})
	w.awaitLossCommand("us-east")
	w.up("eu-west")
	w.awaitIntact("us-east", orders)
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(19, 1, 2))
}

// The other region has forged an entry, and has no seal that would make it withhold the block.
func TestRepairRefusesEntriesThatContradictTheSeal(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.fillAndSeal()
	err := w.nodes["eu-west"].WithLinkPaused(t.Context(), orders, func() error {
		held := w.held("eu-west")
		held[699].Body = []byte("another one")
		w.replace("eu-west", orders, held)
		return nil
	})
	must.NoError(t, err)
	w.damage(orders, one(700), "us-east")
	w.awaitEvent("us-east", "us-east", "block 0 would not match its seal")
}

func TestFollowerIsRepairedByItsPeers(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	w.publishRange(brokers[0], "orders.created.1", 1, 10)
	follower := brokers[0]
	if w.storage(follower).Leads(orders) {
		follower = brokers[1]
	}
	w.damage(orders, one(3), follower)
	w.awaitEvent(follower, "us-east", fmt.Sprintf("missing or corrupt in %s, is restored from other brokers: offset 3", follower))
	w.awaitIntact(follower, orders)
}

// bucketLog returns the log of the only bucket.
func (w *deployment) bucketLog(at geo.Region) geo.CommitLog {
	w.t.Helper()
	for _, id := range w.storage(at).Parts() {
		if _, _, isBucket := id.Log.Bucket(); isBucket {
			return id
		}
	}
	w.t.Fatalf("%s has no bucket", at)
	return geo.CommitLog{}
}

func (w *deployment) awaitPresent(at geo.Region, id geo.CommitLog, want string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		files, err := w.storage(at).Copy(id)
		if err != nil {
			return err
		}
		missing, err := files.Missing()
		if got := missing.Without(files.Range()).List(); err == nil && got != want {
			err = fmt.Errorf("%s has the offsets %s of %s, not %s", at, got, id, want)
		}
		return err
	})
}

// fillBucket leaves the revisions 2 to 4 of the key a, of which compaction has removed the first, and 1 of the key b.
func (w *deployment) fillBucket(regions ...geo.Region) geo.CommitLog {
	w.t.Helper()
	kv := w.bucket("conf", "us-east", "us-east")["us-east"]
	for _, key := range []string{"b", "a", "a", "a"} {
		must.Get(kv.PutString(w.t.Context(), key, "value"))(w.t)
	}
	id := w.bucketLog("us-east")
	for _, region := range regions {
		w.awaitPresent(region, id, "1, 3…4")
	}
	return id
}

func TestCompactedLogsAreRestoredFromAnotherRegion(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	bucket := w.fillBucket("us-east", "eu-west")
	control := geo.ControlLog("us-east")
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		w.stop(region)
		storetest.Corrupt(t, w.cfgs[region].Data, bucket, 1)
		storetest.Corrupt(t, w.cfgs[region].Data, control, must.Get(firstChunk(w.cfgs[region].Data, control))(t))
		w.up(region)
		w.awaitIntact(region, bucket)
		w.awaitIntact(region, control)
		w.awaitPresent(region, bucket, "1, 3…4")
		w.awaitValue(must.Get(w.client(region).KeyValue(t.Context(), "conf"))(t), "b", "value", 1)
	}
}

func firstChunk(data string, id geo.CommitLog) (geo.Offset, error) {
	chunks := storetest.Chunks(data, id)
	if len(chunks) == 0 {
		return 0, fmt.Errorf("%s has no chunk", id)
	}
	return chunks[0].Offsets.Last, nil
}

// A link must not take damage for compaction. The key is given up only when the other region has said that it lacks it too.
func TestLostKeyIsReported(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, shortOpenWait, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "us-east", "eu-west")["us-east"]
	w.stop("eu-west")
	for _, key := range []string{"a", "b", "c"} {
		must.Get(kv.PutString(t.Context(), key, "value"))(t)
	}
	id := w.bucketLog("us-east")
	w.damage(id, one(2), "us-east")
	w.awaitEvent("us-east", "us-east", "could not be restored: eu-west does not respond")
	if got := w.losses("us-east"); got != "" {
		t.Errorf("another region may have the key, but us-east reports %q", got)
	}
	w.up("eu-west")
	w.acceptLosses("us-east", id.Stream())
	w.awaitIntact("us-east", id)
	w.awaitPresent("eu-west", id, "1, 3")
}

// The node works without the records while their only other holder is down, and restarts when it has them again.
func TestNodeRunsWithDamagedControlLog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, shortOpenWait, "us-east", "eu-west")
	w.fillBucket("us-east", "eu-west")
	control := geo.ControlLog("us-east")
	last := must.Get(w.storage("us-east").End(t.Context(), control))(t)
	w.holds("eu-west", control.Stream(), uint64(last))
	w.stop("eu-west")
	w.damage(control, geo.Range{First: must.Get(w.storage("us-east").Copy(control))(t).Range().First, Last: last}, "us-east")
	w.restartEast(func() {})
	w.publish(w.client("us-east"), 1)
	w.awaitEvent("us-east", "us-east", "could not be restored")
	w.up("eu-west")
	w.awaitRestart("us-east")
	w.awaitIntact("us-east", control)
}

func TestLostDeletionsAreFetchedAgain(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publish(w.client("us-east"), 20)
	w.mustDelete(one(7))
	w.awaitDeletions("eu-west", 1)
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		w.corruptChunk(region, logs.DeletionsPart, must.Get(w.storage(region).End(t.Context(), logs.DeletionsPart))(t))
		w.awaitEvent(region, region, "of GEOMQ-DELETIONS were damaged")
		w.awaitDeletions(region, 1)
	}
	w.mustDelete(one(9))
	w.awaitDeletions("eu-west", 2)
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(20, 7, 9))
}

func TestLostLedgerRecordsAreReported(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	journal := must.Get(w.storage("us-east").OpenJournal(t.Context(), "LEDGER", 100))(t)
	must.Get(journal.Put(t.Context(), "key", []byte("record")))(t)
	w.damage(logs.LedgerPart, one(1), "us-east")
	w.awaitRestart("us-east")
	w.awaitEvent("us-east", "us-east", "of GEOMQ-LEDGER were damaged")
	w.acceptLosses("us-east", "the ledger on us-east")
	if records := w.ledger("us-east"); len(records) > 0 {
		t.Errorf("the ledger has %v", records)
	}
}

func TestDamagedSealsAreWrittenAgain(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.fillAndSeal()
	want := must.Get(w.storage("us-east").Seals(orders).Seals(t.Context(), 0, 1))(t)
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		w.damage(logstore.SealsPart(orders), one(1), region)
		w.awaitRestart(region)
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			got, err := w.storage(region).Seals(orders).Seals(ctx, 0, 1)
			if err == nil && !reflect.DeepEqual(got, want) {
				err = fmt.Errorf("%s has the seals %v", region, got)
			}
			return err
		})
	}
}

func TestShardWithoutItsFilesIsFetchedAgain(t *testing.T) {
	t.Parallel()
	for name, files := range map[string][]string{"WAL": {"wal"}, "manifests": {"manifest", "manifest.spare"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newDeployment(t, nil, "us-east", "eu-west")
			last := w.publish(w.client("us-east"), 20)
			w.mustDelete(one(7))
			w.awaitDeletions("eu-west", 1)
			w.restartEast(func() {
				for _, file := range files {
					path := filepath.Join(logstore.Dir(w.cfgs["us-east"].Data), "local", file)
					must.NoError(t, os.RemoveAll(path))
					if file == "wal" {
						must.NoError(t, os.Mkdir(path, 0o700))
					}
				}
			})
			w.awaitEvent("us-east", "us-east", ".aside-")
			w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(20, 7))
			if next := w.publish(w.client("us-east"), 1); next <= last+1 {
				t.Errorf("the log continues at %d, without a new epoch", next)
			}
			w.acceptLosses("us-east", "the ledger on us-east")
			testkit.Await(t, startTimeout, func(context.Context) error {
				if out, _ := w.command("us-east", "status"); strings.Contains(out, "\n! ") {
					return errors.New(out)
				}
				return nil
			})
		})
	}
}

// restartWithoutWAL restarts a single broker as if its WAL had been destroyed, which makes all its parts unclean.
func (w *deployment) restartWithoutWAL(name geo.Region) {
	w.t.Helper()
	w.stop(name)
	wal := filepath.Join(logstore.Dir(w.cfgs[name].Data), "local", "wal")
	must.NoError(w.t, os.RemoveAll(wal))
	must.NoError(w.t, os.Mkdir(wal, 0o700))
	w.up(name)
}

func (w *deployment) awaitRecovered(name geo.Region, id geo.CommitLog) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		unclean, err := w.storage(name).Unclean(ctx, id)
		if unclean {
			return fmt.Errorf("%s is unclean in %s", id, name)
		}
		return err
	})
}

// The WAL has lost the removal of an entry, but not the record of its deletion. The origin is down, so no link repeats it.
func TestUncleanReplicaRepeatsItsDeletions(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, shortOpenWait, "eu-west", "us-east")
	w.holds("eu-west", orders.Stream(), w.publish(w.client("us-east"), 20))
	deleted := w.held("eu-west")[6:7]
	w.mustDelete(one(7))
	w.awaitDeletions("eu-west", 1)
	w.stop("us-east")
	must.NoError(t, w.storage("eu-west").Restore(t.Context(), orders, deleted))
	w.awaitPresent("eu-west", orders, "1…20")
	w.restartWithoutWAL("eu-west")
	w.awaitPresent("eu-west", orders, "1…6, 8…20")
	w.awaitRecovered("eu-west", orders)
	w.awaitRecovered("eu-west", logs.DeletionsPart)
}

// Readers may have seen offsets that the WAL has lost, although the view is synced and the node was stopped cleanly.
func TestUncleanViewSkipsOffsets(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableView, "us-east")
	w.publishRange("us-east", "orders.created.1", 0, 2)
	w.wantInView("us-east", "0 1 2")
	w.restartWithoutWAL("us-east")
	w.publishRange("us-east", "orders.created.1", 3, 3)
	w.wantInView("us-east", "0 1 2 3")
	if next := must.Get(w.readView("us-east", 4)[3].Metadata())(t).Sequence.Stream; next < 1_000_000 {
		t.Errorf("the view continues at offset %d", next)
	}
	w.awaitRecovered("us-east", ordersView)
}
