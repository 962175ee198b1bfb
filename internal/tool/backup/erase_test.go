package backup_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/saved"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/operations/export"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
)

// The messages of one customer have this subject, and this text in their bodies.
const (
	annasSubject = "orders.anna"
	annasSecret  = "anna's address"
)

var (
	eastOrders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	allOfAnna  = backup.Selection{Part: geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue}, Subject: annasSubject}
)

// withCopies enables the features that copy a log's messages.
func withCopies(cfg *configs.Config) *configs.Config {
	cfg.Logs[0].View = true
	cfg.Logs[0].Later = time.Hour
	cfg.FillDefaults()
	return cfg
}

func (r *region) admin(t *testing.T) *apiclient.Client {
	return must.Get(apiclient.NewClient(r.Admin()))(t)
}

func (r *region) publishSecret(t *testing.T) geo.Offset {
	t.Helper()
	return geo.Offset(must.Get(r.js.Publish(t.Context(), annasSubject, []byte(annasSecret)))(t).Sequence)
}

func (r *region) publishLater(t *testing.T, subject, delay, body string) {
	t.Helper()
	m := &nats.Msg{Subject: schedule.Before + subject, Header: nats.Header{schedule.DeliverAfter: {delay}}, Data: []byte(body)}
	await(t, "the delayed message is stored", func() bool {
		_, err := r.js.PublishMsg(t.Context(), m)
		return err == nil
	})
}

func (r *region) awaitMessages(t *testing.T, stream string, n uint64) {
	t.Helper()
	await(t, fmt.Sprintf("%s has %d messages", stream, n), func() bool {
		s, err := r.js.Stream(t.Context(), stream)
		return err == nil && s.CachedInfo().State.Msgs == n
	})
}

// deadLetterFirst has a group fail at the first message of the customer.
func (r *region) deadLetterFirst(t *testing.T) {
	t.Helper()
	must.Get(r.admin(t).Do(t.Context(), api.CreateGroupRequest{Name: "MAILER", Topic: annasSubject, Scope: group.Once, AckWait: time.Hour, MaxAckPending: 1, MaxDeliver: 1}, nil))(t)
	await(t, "the message is a dead letter", func() bool {
		if letters, _ := r.admin(t).DeadLetters(t.Context(), "MAILER", 10); len(letters) > 0 {
			return true
		}
		if member, err := r.js.Consumer(t.Context(), "ORDERS@us-east", "MAILER"); err == nil {
			if m, err := member.Next(jetstream.FetchMaxWait(200 * time.Millisecond)); err == nil && must.Get(m.Metadata())(t).Sequence.Stream == 1 {
				must.NoError(t, m.Nak())
			}
		}
		return false
	})
}

// filesAt returns the content of all files at an address. Segments are decompressed, as far as they are intact.
func filesAt(t *testing.T, address string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must.NoError(t, filepath.WalkDir(address, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content := must.Get(os.ReadFile(path))(t)
		for messages := range export.ReadFrames(bytes.NewReader(slices.Clone(content))) {
			for _, m := range messages {
				content = append(content, slices.Concat(m.Subject, m.Header, m.Body)...)
			}
		}
		files[strings.TrimPrefix(path, address+"/")] = string(content)
		return nil
	}))
	return files
}

// streamsWith returns the streams whose segments have a text, and the other files that have it.
func streamsWith(t *testing.T, address, text string) []string {
	t.Helper()
	owners := map[string]string{}
	for _, x := range must.Get(backup.List(t.Context(), openStore(t, address)))(t) {
		for _, s := range x.Streams {
			for _, segment := range s.Segments {
				owners[segment.Object] = s.Name
			}
		}
	}
	found := map[string]bool{}
	for name, content := range filesAt(t, address) {
		switch {
		case !strings.Contains(content, text):
		case owners[name] != "":
			found[owners[name]] = true
		default:
			found["unreferenced"] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func expectIn(t *testing.T, address, text string, want ...string) {
	t.Helper()
	if got := streamsWith(t, address, text); !slices.Equal(got, want) {
		t.Fatalf("%q is in %v, want %v", text, got, want)
	}
}

// expectIntact checks all backups at an address, and returns the number of blocks that match their seals.
func expectIntact(t *testing.T, address string) (sealed uint64) {
	t.Helper()
	for _, x := range must.Get(backup.List(t.Context(), openStore(t, address)))(t) {
		report := check(t, address, x)
		if len(report.Damage) > 0 {
			t.Fatalf("backup %s: %v", x.ID, report.Damage)
		}
		sealed += report.Sealed
	}
	return sealed
}

func erase(t *testing.T, address string, selection backup.Selection, stopped ...string) *backup.EraseReport {
	t.Helper()
	return must.Get(backup.NewEraser(backup.EraseConfig{Store: openStore(t, address), Selection: selection, Stopped: stopped}).Erase(t.Context()))(t)
}

func eraseWhole(t *testing.T, address string, selection backup.Selection, stopped ...string) {
	t.Helper()
	if report := erase(t, address, selection, stopped...); len(report.Left) > 0 {
		t.Fatalf("left are %v", report.Left)
	}
}

func copyOfAddress(t *testing.T, address string) string {
	to := filepath.Join(t.TempDir(), "copy")
	must.NoError(t, os.CopyFS(to, os.DirFS(address)))
	return to
}

func editIndex(t *testing.T, address, id string, edit func(*backup.Index)) {
	x := must.Get(backup.Open(t.Context(), openStore(t, address), id))(t)
	edit(x)
	must.NoError(t, os.WriteFile(filepath.Join(address, "backups", id), must.Get(json.Marshal(x))(t), 0o600))
}

// interrupted is a store that calls before ahead of each change, and fails with its error.
type interrupted struct {
	store.Store
	before func(name string) error
}

func (s interrupted) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	if err := s.before(name); err != nil {
		return err
	}
	return s.Store.Put(ctx, name, r, size)
}

func (s interrupted) Delete(ctx context.Context, name string) error {
	if err := s.before(name); err != nil {
		return err
	}
	return s.Store.Delete(ctx, name)
}

// paused is a source that calls meanwhile when the backup has chosen the segments that it may reuse.
type paused struct {
	*backup.Nodes
	meanwhile func()
}

func (p *paused) Stream(ctx context.Context, s saved.Stream) (saved.Stream, error) {
	if call := p.meanwhile; call != nil {
		p.meanwhile = nil
		call()
	}
	return p.Nodes.Stream(ctx, s)
}

func TestEraseRemovesAllCopiesFromAllBackups(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 1)
	cfg := withCopies(singleRegion(t))
	start(t, cfg).stop()
	putOrphan(t, cfg, 7000, annasSubject, annasSecret)
	live := start(t, cfg)
	live.publishSecret(t)
	live.deadLetterFirst(t)
	live.publish(t, 1, 600)
	live.publishSecret(t)
	live.publish(t, 601, 1200)
	live.publishLater(t, annasSubject, "50m", annasSecret)
	const deliveredBody, delivered = "delivered to " + annasSecret, 1203
	live.publishLater(t, annasSubject, "1ms", deliveredBody)
	live.awaitMessages(t, "ORDERS@all", delivered)
	awaitSeals(t, live, "ORDERS@us-east", 1024)
	must.Get(live.admin(t).Do(t.Context(), api.CreateBucketRequest{Bucket: "conf", Home: "us-east", History: 5}, nil))(t)
	put := func(key, value string) {
		await(t, "the bucket accepts a put", func() bool {
			_, err := live.js.Publish(t.Context(), "$KV.conf."+key, []byte(value))
			return err == nil
		})
	}
	put("anna", "old value")
	put("bert", "other value")
	afterOldValue := time.Now()
	put("anna", "new value")

	at := t.TempDir()
	live.backUp(t, at, 0)
	live.publish(t, 1201, 1210)
	live.publishSecret(t) // the last entry of the log and of the view
	live.awaitMessages(t, "ORDERS@all", delivered+11)
	newest := live.backUp(t, at, 0)
	everywhere := []string{"GEOMQ-LEDGER", "ORDERS-DLQ@us-east", "ORDERS-LATER@us-east", "ORDERS@all", "ORDERS@us-east"}
	expectIn(t, at, annasSecret, everywhere...)

	t.Run("subject", func(t *testing.T) {
		at := copyOfAddress(t, at)
		must.NoError(t, os.WriteFile(filepath.Join(at, ".new-KILLED"), []byte(annasSecret), 0o600))
		before := filesAt(t, at)
		plan := must.Get(backup.NewEraser(backup.EraseConfig{Store: openStore(t, at), Selection: allOfAnna}).Plan(t.Context()))(t)
		if !maps.Equal(before, filesAt(t, at)) {
			t.Error("the plan has changed something")
		}
		if done := erase(t, at, allOfAnna); len(done.Backups) != 2 || fmt.Sprint(done) != fmt.Sprint(plan) {
			t.Errorf("planned %+v, but did %+v", plan, done)
		}
		expectIn(t, at, annasSecret)
		expectIn(t, at, "order 1205", "ORDERS@all", "ORDERS@us-east")
		expectIntact(t, at)
		if again := erase(t, at, allOfAnna); len(again.Backups)+again.Deleted+len(again.Left) > 0 {
			t.Errorf("a second run did %+v", again)
		}

		restored := start(t, copyOf(t, t.TempDir(), at, must.Get(backup.Open(t.Context(), openStore(t, at), newest.ID))(t)))
		expectHealthy(t, restored)
		expectGroupReads(t, restored, 1210)
		restored.publish(t, 1, 1)
		expectViewHas(t, restored, 1211)
		expectIn(t, backupOf(t, restored), annasSecret)
	})
	t.Run("seals", func(t *testing.T) {
		at := copyOfAddress(t, at)
		eraseWhole(t, at, backup.Selection{Part: eastOrders, Offsets: geo.Ranges{{First: 602, Last: 610}}})
		if sealed := expectIntact(t, at); sealed != 2 {
			t.Errorf("%d blocks match their seals, want one in each backup", sealed)
		}
		expectIn(t, at, "order 605")
	})
	t.Run("offsets", func(t *testing.T) {
		at := copyOfAddress(t, at)
		eraseWhole(t, at, backup.Selection{Part: eastOrders, Offsets: geo.Ranges{{First: 1, Last: 1}, {First: 7000, Last: 7000}}})
		expectIn(t, at, annasSecret, "ORDERS-LATER@us-east", "ORDERS@all", "ORDERS@us-east")
		expectIntact(t, at)
	})
	t.Run("damage after the first entry stays damage", func(t *testing.T) {
		at := copyOfAddress(t, at)
		editIndex(t, at, newest.ID, func(x *backup.Index) {
			log := &x.Streams[slices.IndexFunc(x.Streams, func(s backup.Stream) bool { return s.Name == "ORDERS@us-east" })]
			log.Gaps = geo.Ranges{{First: 2, Last: 3}}
			log.Messages -= 2
		})
		eraseWhole(t, at, allOfAnna)
		x := must.Get(backup.Open(t.Context(), openStore(t, at), newest.ID))(t)
		if holes := must.Get(backup.Holes(t.Context(), openStore(t, at), x))(t); len(holes) != 1 || holes[0].Offsets.Len() != 2 {
			t.Errorf("the backup has the holes %v, want offsets 2 and 3", holes)
		}
	})
	t.Run("bucket", func(t *testing.T) {
		at := copyOfAddress(t, at)
		eraseWhole(t, at, backup.Selection{Part: geo.CommitLog{Log: "KV_conf", Queue: geo.SoleQueue}, Subject: "$KV.conf.anna", Before: afterOldValue})
		expectIn(t, at, "old value")
		expectIn(t, at, "new value", "KV1=conf@us-east")
		expectIn(t, at, "other value", "KV1=conf@us-east")
		expectIntact(t, at)
	})
	t.Run("interrupted at each step", func(t *testing.T) {
		// Only the delivered message names its delayed original. The newer backup has only that original, so a second attempt
		// cannot find it by itself once the older backup has been rewritten.
		at := copyOfAddress(t, at)
		editIndex(t, at, newest.ID, func(x *backup.Index) {
			x.Streams = slices.DeleteFunc(x.Streams, func(s backup.Stream) bool { return strings.Contains(s.Name, "ORDERS@") })
		})
		selection := backup.Selection{Part: eastOrders, Offsets: geo.Ranges{{First: delivered, Last: delivered}}}
		errCrash := errors.New("crash")
		for allowed := 0; ; allowed++ {
			at := copyOfAddress(t, at)
			left := allowed
			crashing := interrupted{openStore(t, at), func(string) error {
				if left == 0 {
					return errCrash
				}
				left--
				return nil
			}}
			report, err := backup.NewEraser(backup.EraseConfig{Store: crashing, Selection: selection}).Erase(t.Context())
			expectIntact(t, at)
			eraseWhole(t, at, selection)
			expectIn(t, at, deliveredBody)
			expectIntact(t, at)
			if err == nil && len(report.Left) == 0 {
				break
			}
			if err != nil && !errors.Is(err, errCrash) {
				t.Fatal(err)
			}
		}
	})
	t.Run("unreadable objects are named", func(t *testing.T) {
		at := copyOfAddress(t, at)
		corrupt := largest(newest)
		must.NoError(t, os.Truncate(filepath.Join(at, corrupt), 100))
		must.NoError(t, os.WriteFile(filepath.Join(at, "old.tar"), nil, 0o600))
		if left := erase(t, at, allOfAnna).Left; len(left) != 2 || left[0].Object != corrupt || left[1].Object != "old.tar" {
			t.Errorf("left are %v, want %s and old.tar", left, corrupt)
		}
		single := filepath.Join(t.TempDir(), "single.tar")
		live.backUp(t, single, 0)
		if left := erase(t, single, allOfAnna).Left; len(left) != 1 || !strings.Contains(left[0].Reason, ".tar file cannot be changed") {
			t.Errorf("left are %v in a single file", left)
		}
	})
	t.Run("the region still has the messages", func(t *testing.T) {
		at := copyOfAddress(t, at)
		eraseWhole(t, at, backup.Selection{Part: eastOrders, Offsets: geo.Ranges{{First: 300, Last: 300}}})
		must.Get(live.admin(t).Do(t.Context(), api.DeleteRequest{Log: "ORDERS@us-east", Offsets: geo.Ranges{{First: 400, Last: 410}}}, nil))(t)
		live.backUp(t, at, 0)
		expectIntact(t, at)
	})

	must.Get(live.admin(t).Do(t.Context(), api.DeleteRequest{Log: "ORDERS@us-east", Offsets: geo.Ranges{{First: 500, Last: 500}}}, nil))(t)
	deleted := backup.Selection{Part: eastOrders, Offsets: geo.Ranges{{First: 500, Last: 500}}}
	const deletedBody = "order 499"
	live.awaitMessages(t, "ORDERS@all", delivered+11-12)
	t.Run("a backup runs meanwhile", func(t *testing.T) {
		at := copyOfAddress(t, at)
		source := &paused{Nodes: live.source(t), meanwhile: func() {
			if left := erase(t, at, deleted).Left; len(left) == 0 || !strings.Contains(left[0].Reason, "is running") {
				t.Errorf("left are %v while a backup runs", left)
			}
		}}
		must.Get(backup.Make(t.Context(), backup.Config{Source: source, Store: openStore(t, at)}))(t)
		expectIntact(t, at)
		eraseWhole(t, at, deleted)
		expectIn(t, at, deletedBody)

		next := live.backUp(t, at, 1)
		if _, size := next.Totals(); next.Written > size/10 {
			t.Errorf("the next backup has read %d of %d bytes again", next.Written, size)
		}
		expectIn(t, at, deletedBody)
		expectIntact(t, at)
	})
	t.Run("a backup finishes meanwhile", func(t *testing.T) {
		at := copyOfAddress(t, at)
		var made *backup.Index
		busy := interrupted{openStore(t, at), func(name string) error {
			if made == nil && strings.HasPrefix(name, "backups/") {
				made = live.backUp(t, at, 2) // it reuses the old segments, and prunes the backup that is being replaced
			}
			return nil
		}}
		if left := must.Get(backup.NewEraser(backup.EraseConfig{Store: busy, Selection: deleted}).Erase(t.Context()))(t).Left; len(left) > 0 {
			t.Errorf("left are %v", left)
		}
		expectIn(t, at, deletedBody)
		expectIntact(t, at)
		if report := check(t, at, made); len(report.Damage) > 0 {
			t.Errorf("a check that began before the erasure reports %v", report.Damage)
		}
	})
	t.Run("failed and killed backups", func(t *testing.T) {
		at := copyOfAddress(t, at)
		live.publish(t, 1, 3000) // the next backup writes the log again
		if _, err := backup.Make(t.Context(), backup.Config{Source: &failing{Nodes: live.source(t), in: "GEOMQ-DELETIONS"}, Store: openStore(t, at)}); err == nil {
			t.Fatal("the backup has not failed")
		}
		killed := time.Now().UTC().Format("20060102T150405Z") + "-us-east-000001"
		must.NoError(t, openStore(t, at).Put(t.Context(), "running/"+killed+"/begun", strings.NewReader("{}"), 2))
		if left := erase(t, at, allOfAnna).Left; len(left) == 0 || !strings.Contains(left[0].Reason, "--stopped "+killed) {
			t.Errorf("left are %v", left)
		}
		expectIn(t, at, annasSecret, "unreferenced")
		eraseWhole(t, at, allOfAnna, killed)
		expectIn(t, at, annasSecret)
		expectIntact(t, at)
	})
}

func backupOf(t *testing.T, r *region) string {
	at := t.TempDir()
	r.backUp(t, at, 0)
	expectIntact(t, at)
	return at
}

// expectHealthy accepts the possible loss that follows any restore, and requires a status without problems.
func expectHealthy(t *testing.T, r *region) {
	t.Helper()
	var problems []api.Problem
	defer func() {
		if len(problems) > 0 {
			t.Logf("%+v", problems)
		}
	}()
	await(t, "the status has no problems", func() bool {
		_, _ = r.admin(t).Do(t.Context(), api.AcceptLossRequest{}, nil) // it fails if there is nothing to accept
		st := must.Get(r.admin(t).Status(t.Context(), api.ScopeAll))(t)
		problems = st.Verdict.Troubles
		return len(problems) == 0
	})
}

// expectGroupReads requires that a new group receives the n messages of ORDERS@us-east, none of which is the customer's.
func expectGroupReads(t *testing.T, r *region, n int) {
	t.Helper()
	must.Get(r.admin(t).Do(t.Context(), api.CreateGroupRequest{Name: "AUDIT", Topic: "orders.>", Scope: group.Once, AckWait: time.Hour, MaxAckPending: 10_000}, nil))(t)
	var member jetstream.Consumer
	await(t, "the group has its consumer", func() bool {
		var err error
		member, err = r.js.Consumer(t.Context(), "ORDERS@us-east", "AUDIT")
		return err == nil
	})
	expectDeliveries(t, member, n)
}

// expectViewHas requires that the merged view delivers n messages, and has no others.
func expectViewHas(t *testing.T, r *region, n int) {
	t.Helper()
	r.awaitMessages(t, "ORDERS@all", uint64(n))
	expectDeliveries(t, must.Get(r.js.CreateConsumer(t.Context(), "ORDERS@all", jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy}))(t), n)
}

func expectDeliveries(t *testing.T, from jetstream.Consumer, n int) {
	t.Helper()
	received := 0
	for m := range must.Get(from.Fetch(n, jetstream.FetchMaxWait(30*time.Second)))(t).Messages() {
		received++
		if m.Subject() == annasSubject {
			t.Errorf("an erased message is delivered: %s", m.Data())
		}
	}
	if received != n {
		t.Fatalf("%d of %d messages are delivered", received, n)
	}
}
