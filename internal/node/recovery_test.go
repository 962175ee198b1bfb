package node_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// An origin's data directory is rolled back by 100 entries. Publishes are blocked until the replica has reported its
// end. The lost entries are recovered, and the log continues at unused offsets. Retries of recovered messages are
// deduplicated, also after another restart.
func TestOriginRecoversFromOldDisk(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	w.publish(w.client("us-east"), 100)
	w.holds("eu-west", "ORDERS@us-east", 100)
	w.stop("us-east")
	data := w.cfgs["us-east"].Data
	if err := os.CopyFS(data+"-old", os.DirFS(data)); err != nil {
		t.Fatal(err)
	}
	w.start("us-east")
	w.await("us-east")
	w.publish(w.client("us-east"), 99)
	w.publishID(w.client("us-east"), "once")
	w.holds("eu-west", "ORDERS@us-east", 200)
	w.stop("us-east")
	w.stop("eu-west")
	w.cfgs["us-east"].Data = data + "-old"
	w.start("us-east")
	w.awaitRecovering("us-east")
	js := w.client("us-east")
	w.awaitRejected(js)
	if s, err := js.Stream(t.Context(), orders.Stream()); err != nil || slices.Contains(s.CachedInfo().Config.Subjects, "orders.>") {
		t.Errorf("the stream is not fenced during recovery: %v, %v", s.CachedInfo().Config.Subjects, err)
	}
	w.start("eu-west")
	w.await("us-east")
	l := w.log("us-east")
	if len(l.Epochs) != 2 || l.Epochs[1].PrevEnd != 200 || l.Last < 10_200 || l.Entries != 200 {
		t.Errorf("the log has epochs %s, ends at %d and holds %d entries", l.Epochs, l.Last, l.Entries)
	}
	next := w.awaitAccepted(js)
	if next != uint64(l.Last)+1 {
		t.Errorf("the log continues at %d after %d", next, l.Last)
	}
	again := w.publishID(js, "once")
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	if later := w.publishID(w.client("us-east"), "once"); again != 200 || later != 200 {
		t.Errorf("the entry at 200 was sent again, and stored at %d, and at %d after another start", again, later)
	}
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), append(upTo(200), geo.Offset(next)))
}

// A log is not served during recovery, because its contents may change.
func TestLogIsNotServedDuringRecovery(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west", "ap-south")
	w.publish(w.client("us-east"), 10)
	w.holds("eu-west", "ORDERS@us-east", 10)
	w.stop("us-east")
	if err := os.RemoveAll(w.cfgs["us-east"].Data); err != nil {
		t.Fatal(err)
	}
	w.stop("ap-south")
	w.start("us-east") // learns of the log from eu-west, and waits for ap-south
	w.awaitRecovering("us-east")
	testkit.Await(t, startTimeout, func(context.Context) error {
		for _, l := range w.nodes["eu-west"].Links() {
			if l.Log == "ORDERS" && l.Origin == "us-east" {
				if l.Applied < 10 {
					t.Fatalf("the replica went back to %d", l.Applied)
				}
				if l.Refused["local"]+l.Refused["no_log"]+l.Refused["unanswered"] > 0 {
					return nil
				}
				return fmt.Errorf("the link is %+v", l)
			}
		}
		return nil
	})
	w.start("ap-south")
	w.await("us-east")
	if _, err := w.client("us-east").Publish(t.Context(), "orders.x", nil, jetstream.WithRetryAttempts(0)); err != nil {
		t.Fatal(err)
	}
	offsets := w.awaitEqual("us-east", "eu-west")
	if !slices.Equal(offsets[:10], upTo(10)) || len(offsets) != 11 || offsets[10] <= 10 {
		t.Errorf("the log holds %v", offsets)
	}
}

// Files that a failed first attempt wrote for a new log do not count as evidence of an earlier log.
func TestRetriedFirstRecoveryStartsNoEpoch(t *testing.T) {
	t.Parallel()
	for name, file := range map[string]string{"shutdown marker": "running", "checkpoint": "notes/ORDERS@us-east.note"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
			w.stop("us-east")
			w.stop("eu-west")
			for _, region := range []geo.Region{"us-east", "eu-west"} {
				w.cfgs[region].Data += "-new"
			}
			w.start("us-east")
			w.awaitRecovering("us-east")
			path := filepath.Join(w.cfgs["us-east"].Data, file)
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
			if err := os.MkdirAll(filepath.Join(path, "in the way"), 0o700); err != nil {
				t.Fatal(err)
			}
			w.start("eu-west")
			testkit.Await(t, startTimeout, func(context.Context) error {
				if l := w.log("us-east"); !strings.Contains(l.Problem, "record that") {
					return fmt.Errorf("it reports %q", l.Problem)
				}
				return nil
			})
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
			w.await("us-east")
			if l := w.log("us-east"); len(l.Epochs) != 1 || l.Last != 0 {
				t.Errorf("a log that never had an entry begins with epochs %s and ends at %d", l.Epochs, l.Last)
			}
			if next := w.publish(w.client("us-east"), 1); next != 1 {
				t.Errorf("its first entry has offset %d", next)
			}
		})
	}
}
