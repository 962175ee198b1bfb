package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// events queries the region at for the events that the region of has recorded after a cursor.
func (w *deployment) events(at, of geo.Region, after api.EventCursor) (found []api.Event, next api.EventCursor) {
	w.t.Helper()
	for more := true; more; after = next {
		page, err := w.nodes[at].Backend().Events(w.t.Context(), after, 3)
		if err != nil {
			w.t.Fatal(err)
		}
		found = append(found, page.Events...)
		next, more = page.Next, page.More
	}
	return slices.DeleteFunc(found, func(e api.Event) bool { return e.Region != of }), next
}

// awaitEvent waits until region at shows an event of region of that contains text.
func (w *deployment) awaitEvent(at, of geo.Region, text string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		found, _ := w.events(at, of, nil)
		if !slices.ContainsFunc(found, func(e api.Event) bool { return strings.Contains(e.Text, text) }) {
			return fmt.Errorf("%s does not show %q, but %v", at, text, found)
		}
		return nil
	})
}

func testRecord(key, text string) control.Record {
	return control.Record{Kind: control.DiskState, Key: key, Text: text}
}

// An event is held until the entries that it names are replicated. Later events wait too, because a cursor never moves
// back.
func TestEventWaitsForReferencedEntries(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	w.holds("eu-west", "ORDERS@us-east", w.publish(js, 10))
	w.awaitEvent("eu-west", "us-east", "is open")
	w.awaitEvent("us-east", "us-east", "is open")
	_, cursor := w.events("us-east", "us-east", nil) // cursors are valid on every node
	w.setFree("eu-west", 8)
	w.awaitLink("eu-west", func(l api.Link) bool { return l.State == api.LinkWaiting })
	w.publish(js, 10)
	w.nodes["us-east"].Event(control.Record{Kind: control.LogEpoch, Key: "named", Log: "ORDERS@us-east", Epoch: 1, Offset: 20, Text: "it names offset 20"})
	w.nodes["us-east"].Event(testRecord("later", "it comes later"))
	w.awaitEvent("us-east", "us-east", "it comes later")
	w.holds("eu-west", "GEOMQ@us-east", w.lastOffset("us-east", "GEOMQ@us-east"))
	<-time.After(1500 * time.Millisecond) // held records are checked every second
	if found, _ := w.events("eu-west", "us-east", cursor); len(found) > 0 {
		t.Errorf("eu-west shows %v before it holds what they name", found)
	}
	w.setFree("eu-west", 50)
	w.awaitEvent("eu-west", "us-east", "it comes later")
	found, _ := w.events("eu-west", "us-east", cursor)
	if len(found) != 2 || found[0].Key != "named" || found[1].Key != "later" {
		t.Errorf("after the cursor eu-west shows %v", found)
	}
}

// The record of a cancelled operation is kept alongside that of a completed one.
func TestEveryRegionOperationIsRecorded(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	for i, text := range []string{"whoever asked has gone", "it may be stopped"} {
		w.nodes["us-east"].Backend().RecordOperation(api.OperationRecord{
			Verb: "region drain", Region: "us-east", Began: time.Unix(int64(i), 0).UTC(), Done: i == 1, Text: text,
			Steps: []api.Step{{Name: "close the logs", State: api.StepDone, Seconds: 0.25}},
		})
	}
	w.awaitEvent("us-east", "us-east", "it may be stopped")
	kept := 0
	found, _ := w.events("us-east", "us-east", nil)
	for _, e := range found {
		var record api.OperationRecord
		if e.Kind != string(control.RegionOperation) {
			continue
		}
		if err := json.Unmarshal(e.Data, &record); err != nil || len(record.Steps) != 1 || record.Steps[0].Seconds != 0.25 {
			t.Errorf("%s: %+v, %v", e.Data, record, err)
		}
		kept++
	}
	if kept != 2 {
		t.Errorf("%d operations are kept", kept)
	}
}

// lastOffset returns the last offset of a log in a region.
func (w *deployment) lastOffset(region geo.Region, stream string) uint64 {
	w.t.Helper()
	s, err := w.client(region).Stream(w.t.Context(), stream)
	if err != nil {
		w.t.Fatal(err)
	}
	return s.CachedInfo().State.LastSeq
}

// Compaction keeps the last record of each key, across a restart and in a rebuilt replica.
func TestControlLogKeepsLastRecordPerKey(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	for i := range 30 {
		w.nodes["us-east"].Event(testRecord(fmt.Sprint("key ", i%3), fmt.Sprint("text ", i)))
	}
	w.awaitEvent("eu-west", "us-east", "text 29")
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	w.nodes["us-east"].Event(testRecord("key 0", "the last of all"))
	w.awaitEvent("us-east", "us-east", "the last of all")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		end := w.lastOffset("us-east", "GEOMQ@us-east")
		keys, err := w.nodes["us-east"].CountControlKeys(ctx, "us-east")
		if err != nil || keys < 3 {
			t.Fatalf("it has %d keys: %v", keys, err)
		}
		if n, err := w.records(ctx, "us-east"); err != nil || n != keys {
			return fmt.Errorf("%d keys have %d records: %v", keys, n, err)
		}
		if _, err := w.nodes["eu-west"].Backend().Repair(ctx, api.RepairRequest{Log: "GEOMQ@us-east", Region: "eu-west"}, func(api.Step) {}); err != nil {
			t.Fatal(err)
		}
		w.holds("eu-west", "GEOMQ@us-east", end)
		n, err := w.records(ctx, "eu-west")
		if w.lastOffset("us-east", "GEOMQ@us-east") != end {
			return errors.New("the node is still recording startup events")
		}
		if err != nil || n != keys {
			t.Errorf("the rebuilt replica holds %d records for %d keys: %v", n, keys, err)
		}
		return nil
	})
}

// records counts the records of us-east's control log in a region.
func (w *deployment) records(ctx context.Context, region geo.Region) (int, error) {
	s, err := w.client(region).Stream(ctx, "GEOMQ@us-east")
	if err != nil {
		return 0, err
	}
	return int(s.CachedInfo().State.Msgs), nil
}

func TestTruncatedControlLogIsReread(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.nodes["us-east"].Event(testRecord("a", "before"))
	w.awaitEvent("eu-west", "us-east", "before")
	id := geo.ControlLog("us-east")
	err := w.nodes["eu-west"].WithLinkPaused(t.Context(), id, func() error {
		w.replace("eu-west", id, []entry.Entry{record(t, testRecord("a", "another world"))})
		w.awaitEvent("eu-west", "us-east", "another world")
		if found, _ := w.events("eu-west", "us-east", nil); len(found) != 1 {
			return fmt.Errorf("it shows %v", found)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

func record(t *testing.T, r control.Record) entry.Entry {
	r.Region, r.At = "us-east", time.Now()
	body, err := r.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return entry.Entry{Offset: 1, Time: time.Now().UnixNano(), Subject: []byte(r.Subject()), Body: body}
}

// replace rebuilds a replica with the given entries.
func (w *deployment) replace(region geo.Region, id geo.CommitLog, held []entry.Entry) *broker.CommitLog {
	w.t.Helper()
	b, ctx := w.nodes[region].Broker(), w.t.Context()
	first := held[0].Offset
	if err := b.Remove(ctx, id); err != nil {
		w.t.Fatal(err)
	}
	log, err := b.OpenReplica(ctx, logdef.ReplicaConfig{ID: id, First: first})
	if err != nil {
		w.t.Fatal(err)
	}
	w.forge(log, held)
	return log
}

// forge writes entries into a replica that its origin never had.
func (w *deployment) forge(log *broker.CommitLog, forged []entry.Entry) {
	w.t.Helper()
	a, err := log.Appender(w.t.Context(), logstore.AppenderConfig{Last: forged[0].Offset - 1})
	if err != nil {
		w.t.Fatal(err)
	}
	defer a.Close()
	if err := errors.Join(a.Append(w.t.Context(), forged), a.Settle(w.t.Context())); err != nil {
		w.t.Fatal(err)
	}
}

// Reading a control log takes time in proportion to its records, not its holes.
func TestSparseControlLogIsReadQuickly(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	b := w.nodes["us-east"].Broker()
	id := geo.ControlLog("elsewhere")
	log, err := b.OpenReplica(t.Context(), logdef.ReplicaConfig{ID: id, First: 1})
	if err != nil {
		t.Fatal(err)
	}
	w.forge(log, []entry.Entry{record(t, testRecord("a", "first"))})
	holes := geo.Offset(300_000)
	if raceEnabled {
		holes = 10_000
	}
	a, err := log.Appender(t.Context(), logstore.AppenderConfig{Last: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	last := record(t, testRecord("b", "last"))
	last.Offset = holes + 2
	if err := errors.Join(a.Skip(t.Context(), holes+1), a.Append(t.Context(), []entry.Entry{last}), a.Settle(t.Context())); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	keys, err := w.nodes["us-east"].CountControlKeys(t.Context(), "elsewhere")
	if took := time.Since(began); err != nil || keys != 2 || took > 2*time.Second {
		t.Errorf("it took %v to find %d keys: %v", took, keys, err)
	}
}

// A node records its start, its stop, and how its previous run ended.
func TestNodeRecordsStartAndStop(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	name := w.nodes["us-east"].Name()
	w.awaitEvent("eu-west", "us-east", "node "+name+" started, version test, with a new data directory")
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	w.awaitEvent("eu-west", "us-east", "node "+name+" started, version test")
	w.awaitEvent("us-east", "us-east", "node "+name+" stopped")
	w.stop("us-east")
	running, err := checkpoint.Open(w.cfgs["us-east"].Data) // the state after a crash
	if err != nil {
		t.Fatal(err)
	}
	if err := running.MarkRunning(); err != nil {
		t.Fatal(err)
	}
	w.start("us-east")
	w.await("us-east")
	w.awaitEvent("us-east", "us-east", "unclean shutdown: its process crashed")
	found, _ := w.events("us-east", "us-east", nil)
	for _, kind := range []control.Kind{control.NodeStarted, control.NodeStopped} {
		if !slices.ContainsFunc(found, func(e api.Event) bool { return e.Kind == string(kind) }) {
			t.Errorf("there is no %s among %v", kind, found)
		}
	}
}

// The record of a halted link is replaced when the link resumes after a restart.
func TestHaltedLinkRecordIsClearedAfterRestart(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.holds("eu-west", "ORDERS@us-east", w.publish(w.client("us-east"), 10))
	key := "link.halted/ORDERS@us-east/eu-west"
	// A link that has not checked for such a record yet replaces the first one.
	for last := ""; last != string(control.LinkHalted); last = w.lastEvent("eu-west", key) {
		w.nodes["eu-west"].Event(control.Record{Kind: control.LinkHalted, Key: key, Log: "ORDERS@us-east", Text: "it is halted"})
		time.Sleep(2 * time.Second) // links are checked once per second
	}
	w.stop("eu-west")
	w.start("eu-west")
	w.await("eu-west")
	w.awaitLink("eu-west", streaming)
	testkit.Await(t, startTimeout, func(context.Context) error {
		if last := w.lastEvent("eu-west", key); last != string(control.LinkStreaming) {
			return fmt.Errorf("the last record of the link is %q", last)
		}
		return nil
	})
	w.stop("eu-west")
	w.start("eu-west")
	w.await("eu-west")
	if last := w.lastEvent("eu-west", key); last != string(control.LinkStreaming) {
		t.Errorf("the last record of the link is %q", last)
	}
}

// lastEvent returns the kind of a key's last record in a region's control log.
func (w *deployment) lastEvent(of geo.Region, key string) (kind string) {
	found, _ := w.events("us-east", of, nil)
	for _, e := range found {
		if e.Key == key {
			kind = e.Kind
		}
	}
	return kind
}

// Rebuilding a control log that has not diverged adds nothing to the ledger, because any differing records are superseded.
func TestControlLogRebuildLeavesLedgerEmpty(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.awaitEvent("eu-west", "us-east", "is open")
	id := geo.ControlLog("us-east")
	wantOutcome(t, 0)(w.nodes["eu-west"].Backend().Repair(t.Context(), api.RepairRequest{Log: id.Stream(), Region: "eu-west"}, ignoreSteps))
	w.awaitEvent("eu-west", "us-east", "is open")
	if found := w.ledger("eu-west"); len(found) > 0 {
		t.Errorf("the ledger has %v", found)
	}
}

// A restored origin has acknowledged another record than its replica has at that offset, so it cannot fetch the later ones. The
// replica keeps them until it is repaired.
func TestReplicaOfRestoredOriginHaltsIfTheyHaveDiverged(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.awaitEvent("eu-west", "us-east", "is open")
	w.stop("us-east")
	id := geo.ControlLog("us-east")
	forged := make([]entry.Entry, 50)
	for i := range forged {
		forged[i] = record(t, testRecord(fmt.Sprint(i), "another history"))
		forged[i].Offset = geo.Offset(i + 1)
	}
	err := w.nodes["eu-west"].WithLinkPaused(t.Context(), id, func() error {
		w.replace("eu-west", id, forged)
		return nil
	})
	must.Get(0, err)(t)
	cfg := w.cfgs["us-east"]
	checkpoints := must.Get(checkpoint.OpenCheckpoints(filepath.Join(cfg.Data, "notes"), nil))(t)
	must.NoError(t, checkpoints.Forget(id.Stream()))
	must.NoError(t, checkpoints.Seen(id.Stream(), 1, 0))
	must.Get(0, os.CopyFS(cfg.Data+"-copy", os.DirFS(cfg.Data)))(t)
	cfg.Data += "-copy"
	w.start("us-east")
	w.await("us-east")

	testkit.Await(t, startTimeout, func(context.Context) error {
		if l := w.linkOf("eu-west", id); l.State != api.LinkHalted || l.Cause != "conflict" {
			return fmt.Errorf("the link is %s: %s", l.State, l.Reason)
		}
		return nil
	})
	if found := w.ledger("eu-west"); len(found) > 0 {
		t.Errorf("%d records were removed from the replica before its repair", len(found))
	}
	must.Get(w.nodes["eu-west"].Backend().Repair(t.Context(), api.RepairRequest{Log: id.Stream(), Region: "eu-west"}, ignoreSteps))(t)
	w.awaitEvent("eu-west", "us-east", "continues in epoch")
	// The origin's compaction may have moved its first offset, and a repair does not keep what the origin has trimmed.
	origin := must.Get(w.nodes["us-east"].Broker().Lookup(t.Context(), id))(t)
	first := must.Get(origin.Extent(t.Context()))(t).First
	saved := w.ledger("eu-west")
	if int(first) > len(forged) || len(saved) > len(forged) {
		t.Fatalf("the ledger has %d records, although %d differ; the origin begins at %d", len(saved), len(forged), first)
	}
	for _, e := range forged[first-1:] {
		if !slices.ContainsFunc(saved, func(r api.LedgerRecord) bool { return r.Offset == e.Offset }) {
			t.Errorf("offset %d differs, but is missing from the ledger; the origin begins at %d", e.Offset, first)
		}
	}
}
