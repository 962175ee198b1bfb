package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/internal/node/service/checkpoint"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// bucket creates a bucket and opens it as a client in each of the regions.
func (w *deployment) bucket(name geo.Bucket, home geo.Region, regions ...geo.Region) map[geo.Region]jetstream.KeyValue {
	w.t.Helper()
	op := api.CreateBucketRequest{Bucket: name, Home: home, History: 2}
	if _, err := w.nodes[home].Backend().CreateBucket(w.t.Context(), op, func(api.Step) {}); err != nil {
		w.t.Fatal(err)
	}
	all := map[geo.Region]jetstream.KeyValue{}
	for _, region := range regions {
		kv, err := w.client(region).KeyValue(w.t.Context(), string(name))
		if err != nil {
			w.t.Fatalf("%s: %v", region, err)
		}
		all[region] = kv
	}
	return all
}

// awaitValue waits until a client reads the value at the given revision.
func (w *deployment) awaitValue(kv jetstream.KeyValue, key, value string, revision uint64) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // a rebuild drops the gets in flight
		defer cancel()
		e, err := kv.Get(ctx, key)
		if err == nil && (string(e.Value()) != value || e.Revision() != revision) {
			err = fmt.Errorf("%s is %q with revision %d, not %q with %d", key, e.Value(), e.Revision(), value, revision)
		}
		return err
	})
}

// Plain clients write and watch a bucket in any region, across restarts, and its home region orders the writes.
// Deletion removes it everywhere.
func TestBucketIsConsistentAcrossRegions(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "us-east", "eu-west")
	near, far := kv["us-east"], kv["eu-west"]
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	watch, err := far.Watch(ctx, "color")
	if err != nil {
		t.Fatal(err)
	}
	if revision, err := far.Create(ctx, "color", []byte("red")); err != nil || revision != 1 {
		t.Fatalf("create elsewhere: %d, %v", revision, err)
	}
	if _, err := near.Create(ctx, "color", nil); !errors.Is(err, jetstream.ErrKeyExists) {
		t.Errorf("create an existing key in the home region: %v", err)
	}
	w.awaitValue(near, "color", "red", 1)
	if revision, err := near.Update(ctx, "color", []byte("blue"), 1); err != nil || revision != 2 {
		t.Fatalf("update at home: %d, %v", revision, err)
	}
	var refused *jetstream.APIError
	if _, err := far.Update(ctx, "color", []byte("green"), 1); !errors.As(err, &refused) || refused.ErrorCode != jetstream.JSErrCodeStreamWrongLastSequence {
		t.Errorf("update elsewhere from an old revision: %v", err)
	}
	if _, err := far.Create(ctx, "short", nil, jetstream.KeyTTL(time.Minute)); err == nil || !strings.Contains(err.Error(), "TTL") {
		t.Errorf("unsupported TTL: %v", err)
	}
	w.awaitValue(far, "color", "blue", 2)
	watched := func(want string) {
		t.Helper()
		select {
		case e := <-watch.Updates():
			got := ""
			if e != nil {
				got = fmt.Sprintf("%s %d %s", e.Value(), e.Revision(), e.Operation())
			}
			if got != want {
				t.Fatalf("watched %q, not %q", got, want)
			}
		case <-ctx.Done():
			t.Fatalf("the watcher did not receive %q", want)
		}
	}
	watched("")
	watched("red 1 KeyValuePutOp")
	watched("blue 2 KeyValuePutOp")
	// A third revision removes the first from the history, so the watcher must have it before.
	if err := far.Delete(ctx, "color"); err != nil {
		t.Fatal(err)
	}
	watched(" 3 KeyValueDeleteOp")

	w.stop("eu-west")
	for i := range 5 { // more than the history keeps
		if _, err := near.Put(ctx, "count", fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	w.start("eu-west")
	w.await("eu-west")
	w.awaitValue(far, "count", "4", 8)
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := far.Update(ctx, "count", []byte("5"), 8)
		return err
	})
	w.awaitValue(near, "count", "5", 9)

	if _, err := w.nodes["eu-west"].Backend().DeleteBucket(ctx, api.DeleteBucketRequest{Bucket: "conf"}, func(api.Step) {}); err != nil {
		t.Fatal(err)
	}
	for region := range kv { // the name is now free for a plain bucket
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			own, err := w.client(region).CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "conf", TTL: time.Hour})
			if err == nil {
				_, err = own.Put(ctx, "mine", nil)
			}
			return err
		})
	}
}

// While its home region is down, a bucket serves reads and rejects writes immediately.
func TestBucketIsReadOnlyWhileHomeIsDown(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "eu-west")["eu-west"]
	if _, err := kv.Put(t.Context(), "color", []byte("red")); err != nil {
		t.Fatal(err)
	}
	w.awaitValue(kv, "color", "red", 1)
	w.stop("us-east")
	began := time.Now()
	if _, err := kv.Put(t.Context(), "color", []byte("blue")); err == nil || !strings.Contains(err.Error(), "us-east") || time.Since(began) > 5*time.Second {
		t.Errorf("put without its home, after %v: %v", time.Since(began), err)
	}
	w.awaitValue(kv, "color", "red", 1)
	w.start("us-east")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := kv.Put(ctx, "color", []byte("green"))
		return err
	})
}

func TestBucketIsReadOnlyWhileHomeIsDrained(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	w.mustExecute(brokers[0], api.CreateBucketRequest{Bucket: "conf", Home: "us-east", History: 1})
	kv := must.Get(w.client("eu-west").KeyValue(t.Context(), "conf"))(t)
	w.awaitState("us-east", states.Up, "us-east")
	w.awaitState("eu-west", states.Up, "eu-west")
	w.mustExecute(brokers[0], api.DrainRegionRequest{Region: "us-east"})
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := kv.Put(ctx, "color", []byte("red"))
		if err == nil || !strings.Contains(err.Error(), "geomq bucket move conf") {
			return fmt.Errorf("a put should be refused with the remedy: %v", err)
		}
		for _, broker := range brokers {
			adminClient := must.Get(apiclient.NewClient(w.nodes[broker].Admin()))(t)
			st, err := adminClient.Status(ctx, api.ScopeLocal)
			adminClient.Close()
			if err != nil || len(st.Buckets) != 1 || st.Buckets[0].Copies[0].State != api.BucketReadOnly {
				return fmt.Errorf("%s reports %+v (%v)", broker, st.Buckets, err)
			}
		}
		return nil
	})
	must.Get(w.move("conf", "eu-west", false))(t)
	must.Get(kv.Put(t.Context(), "color", []byte("blue")))(t)
}

// move changes a bucket's home region.
func (w *deployment) move(name geo.Bucket, home geo.Region, lost bool) (api.Outcome, error) {
	op := api.MoveBucketRequest{Bucket: name, Home: home, Lost: lost}
	return w.nodes[home].Backend().MoveBucket(w.t.Context(), op, func(api.Step) {})
}

// Moving a bucket, and moving it back, preserves values and revisions.
func TestBucketMovePreservesRevisions(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "us-east", "eu-west")
	for i := range 5 {
		if _, err := kv["us-east"].Put(t.Context(), "count", fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := kv["us-east"].Put(t.Context(), "color", []byte("red")); err != nil {
		t.Fatal(err)
	}
	if _, err := w.move("conf", "eu-west", true); err == nil || !strings.Contains(err.Error(), "without --lost") {
		t.Errorf("--lost with a live home region: %v", err)
	}
	revision := uint64(6)
	for _, home := range []geo.Region{"eu-west", "us-east"} {
		if _, err := w.move("conf", home, false); err != nil {
			t.Fatalf("to %s: %v", home, err)
		}
		for _, region := range []geo.Region{"us-east", "eu-west"} {
			w.awaitValue(kv[region], "count", "4", 5)
			next, err := kv[region].Update(t.Context(), "color", []byte(region), revision)
			if err != nil || next != revision+1 {
				t.Fatalf("update in %s with the home in %s: %d, %v", region, home, next, err)
			}
			revision = next
		}
	}
}

// A bucket continues in another region from its replicated state. The old home's unreplicated writes are in its ledger
// after it returns.
func TestBucketMovesFromLostHome(t *testing.T) {
	parallel.Long(t)
	soon := func(c *configs.Config) { c.Failover.DownAfter = 5 * time.Second }
	w := newDeployment(t, soon, "eu-west", "us-east", "ap-south") // the first region is the gossip seed
	kv := w.bucket("conf", "us-east", "us-east", "eu-west", "ap-south")
	if _, err := kv["us-east"].Put(t.Context(), "color", []byte("red")); err != nil {
		t.Fatal(err)
	}
	for region := range kv {
		w.awaitValue(kv[region], "color", "red", 1)
	}
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.stop(region)
	}
	if _, err := kv["us-east"].Put(t.Context(), "color", []byte("blue")); err != nil {
		t.Fatal(err)
	}
	w.stop("us-east")
	w.start("eu-west", "ap-south")
	w.await("eu-west")
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := w.move("conf", "eu-west", true)
		return err // fails until the home region is seen as unreachable
	})
	w.awaitValue(kv["ap-south"], "color", "red", 1)
	testkit.Await(t, startTimeout, func(ctx context.Context) error { // new clients find it too
		_, err := w.client("eu-west").KeyValue(ctx, "conf")
		return err
	})
	revision := uint64(0)
	testkit.Await(t, startTimeout, func(ctx context.Context) (err error) { // the third region may have just started
		revision, err = kv["ap-south"].Update(ctx, "color", []byte("green"), 1)
		return err
	})
	if revision < 10_000_000 {
		t.Errorf("revisions continue at %d, which the old home may have used", revision)
	}
	w.start("us-east")
	w.awaitValue(kv["us-east"], "color", "green", revision)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		page, err := w.nodes["us-east"].Backend().LedgerEntries(ctx, api.LedgerQuery{Limit: 10})
		if err == nil && (len(page.Records) != 1 || page.Records[0].Subject != "$KV.conf.color" || page.Records[0].Offset != 2) {
			err = fmt.Errorf("the ledger has %+v", page.Records)
		}
		return err
	})
}

// A slave accepts no puts, which is not a problem of the bucket. It forwards them once it is master.
func TestSlaveReportsNoProblemForRemoteBucket(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	op := api.CreateBucketRequest{Bucket: "conf", Home: "eu-west", History: 1}
	must.Get(w.nodes["eu-west-1"].Backend().CreateBucket(t.Context(), op, ignoreSteps))(t)
	put := func(at geo.Region) {
		js := w.client(at)
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			_, err := js.Publish(ctx, "$KV.conf.color", []byte("red"))
			return err
		})
	}
	put(master)
	testkit.Await(t, startTimeout, func(context.Context) error {
		buckets := w.nodes[slave].Backend().Local().Buckets
		if len(buckets) == 0 {
			return errors.New("the slave does not know the bucket")
		}
		if problem := buckets[0].Copies[0].Problem; problem != "" {
			t.Errorf("the slave reports: %s", problem)
		}
		return nil
	})
	w.failOverTo(slave, master)
	put(slave)
}

// A repair of a bucket's replica saves the puts that its home does not have, but not those that later puts have replaced.
func TestRepairOfBucketSavesDivergedPuts(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "us-east", "eu-west")
	var last uint64
	for i := range 20 {
		last = must.Get(kv["us-east"].PutString(t.Context(), "color", fmt.Sprint(i)))(t)
	}
	w.awaitValue(kv["eu-west"], "color", "19", last)
	id := must.Get(geo.ParseCommitLog("KV1=conf@us-east"))(t)
	repair := api.RepairRequest{Log: id.Stream(), Region: "eu-west"}
	replica := w.nodes["eu-west"].Backend()
	wantOutcome(t, 0)(replica.Repair(t.Context(), repair, ignoreSteps))
	w.holds("eu-west", id.Stream(), last)

	diverged := entry.Entry{Offset: geo.Offset(last), Time: time.Now().UnixNano(), Subject: []byte("$KV.conf.size"), Body: []byte("large")}
	err := w.nodes["eu-west"].WithLinkPaused(t.Context(), id, func() error {
		w.replace("eu-west", id, []entry.Entry{diverged})
		return nil
	})
	must.Get(0, err)(t)
	wantOutcome(t, 1)(replica.Repair(t.Context(), repair, ignoreSteps))
	if found := w.ledger("eu-west"); len(found) != 1 || found[0].Subject != "$KV.conf.size" {
		t.Errorf("the ledger has %+v, want the put of size", found)
	}
}

// The second token of the subject names a bucket, and the subject is a topic of ORDERS.
func TestUnknownRequestOfAnotherRegionIsNotStoredAsAPut(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "eu-west")["eu-west"]
	must.Get(kv.Put(t.Context(), "color", []byte("red")))(t)
	reply := must.Get(w.nodes["eu-west"].Put(t.Context(), "us-east", "orders.conf"))(t)
	if stored := w.held("us-east"); len(reply) > 0 || len(stored) > 0 {
		t.Errorf("the reply is %q, and ORDERS has %d entries", reply, len(stored))
	}
}

// dropFromMirror removes a revision from a node's copy of the bucket conf, as JetStream does once it has read a corrupt message.
func (w *deployment) dropFromMirror(node geo.Region, revision uint64) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		store, err := w.nodes[node].Broker().Engine().API().LocalStore("KV_conf")
		if err != nil {
			return err
		}
		if removed, err := store.RemoveMsg(revision); !removed {
			return errors.Join(fmt.Errorf("%s does not have revision %d yet", node, revision), err)
		}
		return nil
	})
}

// bucketWithKeys creates the bucket conf with three keys, each of which is its own value.
func (w *deployment) bucketWithKeys(at geo.Region) (keys []string) {
	w.t.Helper()
	op := api.CreateBucketRequest{Bucket: "conf", Home: w.cfgs[at].Region, History: 1}
	must.Get(w.nodes[at].Backend().CreateBucket(w.t.Context(), op, ignoreSteps))(w.t)
	kv := must.Get(w.client(at).KeyValue(w.t.Context(), "conf"))(w.t)
	keys = []string{"a", "b", "c"}
	for _, key := range keys {
		must.Get(kv.PutString(w.t.Context(), key, key))(w.t)
	}
	return keys
}

// awaitKeys waits until a client can read and list the keys of the bucket conf. It may get errors, but no wrong answer.
func (w *deployment) awaitKeys(at geo.Region, keys []string) {
	w.t.Helper()
	js := w.client(at)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		kv, err := js.KeyValue(ctx, "conf")
		if err != nil {
			return err
		}
		for _, key := range keys {
			_, err := kv.Get(ctx, key)
			if errors.Is(err, jetstream.ErrKeyNotFound) {
				w.t.Fatalf("%s reads as missing", key)
			}
			if err != nil {
				return err
			}
		}
		listed, err := kv.Keys(ctx)
		if err == nil && !slices.Equal(listed, keys) {
			w.t.Fatalf("the keys are %q, want %q", listed, keys)
		}
		return err
	})
}

// mirrorCreated returns when a node's copy of the bucket conf was created, or the zero time if it has none.
func (w *deployment) mirrorCreated(node geo.Region) time.Time {
	if info := w.nodes[node].Broker().Engine().API().CopyInfo("KV_conf"); info != nil {
		return info.Created
	}
	return time.Time{}
}

func TestBucketIsRebuiltIfItsMirrorLosesAKey(t *testing.T) {
	// Each topology returns the node at which the bucket is written, the damaged one, and the one at which it is read.
	topologies := map[string]func(*testing.T) (w *deployment, home, damaged, reader geo.Region){
		"single broker": func(t *testing.T) (*deployment, geo.Region, geo.Region, geo.Region) {
			return newDeployment(t, nil, "us-east"), "us-east", "us-east", "us-east"
		},
		"cluster": func(t *testing.T) (*deployment, geo.Region, geo.Region, geo.Region) {
			w, brokers := newCluster(t)
			return w, brokers[0], brokers[1], brokers[2]
		},
		"master and slave": func(t *testing.T) (*deployment, geo.Region, geo.Region, geo.Region) {
			w := newPairDeployment(t)
			master, _ := w.master()
			return w, "eu-west-1", master, master
		},
	}
	for name, deploy := range topologies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, home, damaged, reader := deploy(t)
			keys := w.bucketWithKeys(home)
			w.dropFromMirror(damaged, 3)
			before := w.mirrorCreated(damaged)
			w.awaitKeys(reader, keys)
			if !w.mirrorCreated(damaged).After(before) {
				t.Error("the damaged copy is still in use")
			}
		})
	}
}

// A single copy of a mirror is not synced.
func TestBucketIsRebuiltOnlyAfterAnUncleanShutdown(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	keys := w.bucketWithKeys("us-east")
	before := w.mirrorCreated("us-east")
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	w.awaitKeys("us-east", keys)
	if created := w.mirrorCreated("us-east"); !created.Equal(before) {
		t.Errorf("the mirror of %s was rebuilt at %s, after a clean shutdown", before, created)
	}

	w.stop("us-east")
	must.NoError(t, must.Get(checkpoint.Open(w.cfgs["us-east"].Data))(t).MarkRunning())
	w.start("us-east")
	w.await("us-east")
	must.WaitFor(t, startTimeout, "a new mirror", func() bool { return w.mirrorCreated("us-east").After(before) })
	w.awaitKeys("us-east", keys)
}
