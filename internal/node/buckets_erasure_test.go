package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// jetStreamFilesWith returns a node's files of streams and Raft groups that contain a text. JetStream does not compress them.
func (w *deployment) jetStreamFilesWith(node geo.Region, text string) (found []string) {
	_ = filepath.WalkDir(filepath.Join(w.cfgs[node].Data, "jetstream"), func(path string, _ fs.DirEntry, _ error) error {
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(text)) { // files come and go
			found = append(found, path)
		}
		return nil
	})
	return found
}

// putSecret stores three values of the key customer between other keys, and waits until every node has them on disk.
func (w *deployment) putSecret(kv jetstream.KeyValue, secret string) {
	for i := range 3 {
		must.Get(kv.PutString(w.t.Context(), "customer", fmt.Sprint(secret, i)))(w.t)
		must.Get(kv.PutString(w.t.Context(), fmt.Sprint("other", i), "public"))(w.t)
	}
	for node := range w.nodes {
		must.WaitFor(w.t, startTimeout, "the value at "+string(node), func() bool { return len(w.jetStreamFilesWith(node, secret+"2")) > 0 })
	}
}

// awaitOnlyPurge waits until the log and the mirror of a node have nothing of the key customer but its purge.
func (w *deployment) awaitOnlyPurge(node geo.Region, log geo.CommitLog) {
	b := w.nodes[node].Broker()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		inLog, err := b.Buckets().Revisions(ctx, log, "$KV.conf.customer")
		if len(inLog) != 1 || len(inLog[0].Body) > 0 {
			return fmt.Errorf("the log at %s has %d revisions (%v)", node, len(inLog), err)
		}
		mirror, err := b.Engine().API().LocalStore("KV_conf")
		if err != nil {
			return err
		}
		if n := mirror.SubjectsTotals("$KV.conf.customer")["$KV.conf.customer"]; n != 1 {
			return fmt.Errorf("the mirror at %s has %d revisions", node, n)
		}
		return nil
	})
}

// TestSlowPurgedValuesLeaveAllFiles also waits for the Raft logs, and for the nodes' own schedule.
func TestPurgedValuesLeaveTheMirrors(t *testing.T) {
	for name, deploy := range bucketTopologies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, home, writers := deploy(t)
			all := w.createConf(home, 5, writers...)
			w.putSecret(all[home], "secret")
			must.NoError(t, all[home].Purge(t.Context(), "customer"))
			log := geo.CommitLog{Log: geo.Bucket("conf").Log(1), Queue: geo.SoleQueue, Origin: w.cfgs[home].Region}
			for node, n := range w.nodes {
				w.awaitOnlyPurge(node, log)
				must.NoError(t, n.Broker().Buckets().Compact(t.Context(), "conf"))
				for _, path := range w.jetStreamFilesWith(node, "secret") {
					if strings.Contains(path, "KV_conf") {
						t.Errorf("%s has a purged value", path)
					}
				}
			}
			for node, kv := range all {
				must.Get(kv.PutString(t.Context(), "probe", "later"))(t)
				w.awaitKeys(node, []string{"other0", "other1", "other2", "probe"})
				if history := must.Get(kv.History(t.Context(), "customer"))(t); len(history) != 1 {
					t.Errorf("the history at %s has %d revisions", node, len(history))
				}
			}

			must.Get(w.nodes[home].Backend().DeleteBucket(t.Context(), api.DeleteBucketRequest{Bucket: "conf"}, ignoreSteps))(t)
			for node, n := range w.nodes {
				testkit.Await(t, startTimeout, func(context.Context) error {
					if n.Broker().Store().CopyInfo(log) != nil {
						return fmt.Errorf("%s has the log of the deleted bucket", node)
					}
					if files := w.jetStreamFilesWith(node, "public"); len(files) > 0 {
						return fmt.Errorf("%v have a value of the deleted bucket", files)
					}
					return nil
				})
			}
		})
	}
}

func TestOrphanedPutsAreErasedWithTheirKeyOrBucket(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	kv := w.createConf("us-east", 5, "us-east")["us-east"]
	n := w.nodes["us-east"]
	log := must.Get(geo.ParseCommitLog("KV1=conf@us-east"))(t)
	for i, key := range []string{"purged", "overwritten"} {
		must.Get(kv.PutString(t.Context(), key, "later"))(t)
		must.Get(kv.PutString(t.Context(), key, "latest"))(t)
		e := entry.Entry{Offset: geo.Offset(i + 1), Subject: []byte("$KV.conf." + key), Body: []byte("lost")}
		must.NoError(t, n.Keep(t.Context(), log, e))
	}
	awaitOrphans := func(want string) {
		t.Helper()
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			page, err := n.Backend().LedgerEntries(ctx, api.LedgerQuery{Limit: 10})
			got := ""
			for _, r := range page.Records {
				got += r.Subject
			}
			if got != want {
				return errors.Join(fmt.Errorf("the ledger has %q, want %q", got, want), err)
			}
			return err
		})
	}
	must.NoError(t, kv.Purge(t.Context(), "purged"))
	awaitOrphans("$KV.conf.overwritten")
	must.Get(n.Backend().DeleteBucket(t.Context(), api.DeleteBucketRequest{Bucket: "conf"}, ignoreSteps))(t)
	awaitOrphans("")
}
