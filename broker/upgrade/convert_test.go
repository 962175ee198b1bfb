package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/consume/cursors"
	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/log/part"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/broker/store/publish"
	"geomq/broker/upgrade/filestore"
	"geomq/broker/upgrade/patches"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
	"geomq/mirror"
)

var (
	orders  = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	discard = slog.New(slog.DiscardHandler)
)

// oldBroker stores streams as an earlier release did. It begins with the origin ORDERS.
type oldBroker struct {
	t      *testing.T
	data   string
	server *server.Server
	js     jetstream.JetStream
	orders jetstream.Stream
}

func newOldBroker(t *testing.T) *oldBroker {
	t.Parallel()
	b := &oldBroker{t: t, data: t.TempDir()}
	b.start()
	b.orders = b.create(orders.Stream(), "origin", "orders.>", "geomq.hole.>")
	return b
}

func (b *oldBroker) start() {
	b.renameAccount(datadir.AppAccount, server.DEFAULT_GLOBAL_ACCOUNT)
	b.server = natstest.Start(b.t, &server.Options{JetStream: true, StoreDir: b.data})
	b.js = must.Get(jetstream.New(natstest.Connect(b.t, b.server)))(b.t)
}

func (b *oldBroker) stop() {
	natstest.Stop(b.server)
	b.renameAccount(server.DEFAULT_GLOBAL_ACCOUNT, datadir.AppAccount)
}

func (b *oldBroker) renameAccount(from, to string) {
	if dir := filepath.Join(b.data, "jetstream"); exists(filepath.Join(dir, from)) {
		must.NoError(b.t, os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)))
	}
}

func (b *oldBroker) create(name, role string, subjects ...string) jetstream.Stream {
	cfg := jetstream.StreamConfig{Name: name, Subjects: subjects, Metadata: map[string]string{jsapi.MetaRole: role, logdef.EpochsKey: "1:0:1", logdef.EscapedKey: "2-2"}}
	return must.Get(b.js.CreateStream(b.t.Context(), cfg))(b.t)
}

func (b *oldBroker) publish(subject string, bodies ...string) {
	for _, body := range bodies {
		must.Get(b.js.Publish(b.t.Context(), subject, []byte(body)))(b.t)
	}
}

// soloHost is the Host of a standalone broker.
type soloHost struct {
	Host
	store *logstore.Store
}

func (h soloHost) Start(context.Context) (*logstore.Store, error) { return h.store, nil }
func (h soloHost) Join(ctx context.Context) error                 { return h.store.Start(ctx) }
func (h soloHost) Stop() error                                    { return h.store.Stop() }

var errHost = errors.New("the host has failed")

// failingHost starts nothing.
type failingHost struct{ Host }

func (*failingHost) Start(context.Context) (*logstore.Store, error)       { return nil, errHost }
func (*failingHost) Restart(context.Context, bool) (*jsapi.Client, error) { return nil, errHost }
func (*failingHost) Stop() error                                          { return nil }

type noProducers struct{ logstore.Producers }

func newStore(data string) *logstore.Store {
	offline := func() wire.Config {
		return wire.Config{Dial: func(context.Context) (net.Conn, error) { return nil, net.ErrClosed }}
	}
	return logstore.New(logstore.Config{
		Name: "us-east-1", Cluster: "us-east", Data: data, System: offline, Offline: true, Producers: noProducers{}, Log: discard,
		App: publish.Broker{Wire: offline, Token: strings.ToLower, SendQueue: func() (publish.SendQueue, error) { return nil, net.ErrClosed }},
	})
}

func (b *oldBroker) convert(cfg Config) error {
	if !must.Get(Pending(b.data))(b.t) {
		b.t.Fatal("the directory needs no conversion")
	}
	cfg.Data = b.data
	cfg.Broker = "us-east-1"
	cfg.Log = cmp.Or(cfg.Log, discard)
	return Convert(b.t.Context(), cfg, soloHost{store: newStore(b.data)})
}

// converted converts the directory of the stopped broker, and starts its store.
func (b *oldBroker) converted(cfg Config) *logstore.Store {
	must.NoError(b.t, b.convert(cfg))
	must.NoError(b.t, RemoveFiles(b.data))
	if must.Get(Pending(b.data))(b.t) || len(must.Get(oldStreams(b.data))(b.t)) > 0 || !datadir.HasStreams(b.data) {
		b.t.Error("the directory still has old streams, or none for which 0.5.0 would check its topology")
	}
	store := newStore(b.data)
	must.NoError(b.t, store.Start(b.t.Context()))
	b.t.Cleanup(func() { must.NoError(b.t, store.Stop()) })
	return store
}

// describe lists the bodies, holes and damage of ORDERS.
func describe(t *testing.T, store *logstore.Store) string {
	var batch part.Batch
	must.NoError(t, must.Get(store.Open(orders))(t).ReadBatch(1, 1<<20, &batch))
	var words []string
	for _, e := range batch.Entries {
		words = append(words, fmt.Sprintf("%d=%s", e.Offset, e.Body))
	}
	for _, hole := range batch.Holes {
		words = append(words, fmt.Sprintf("%s:%s", map[bool]string{false: "hole", true: "damage"}[hole.Corrupt], hole.Offsets))
	}
	return strings.Join(words, " ")
}

func TestConversionKeepsLogsSealsAndJournals(t *testing.T) {
	b := newOldBroker(t)
	ctx := t.Context()
	b.publish("orders.a", "first")
	restored := &nats.Msg{Subject: "orders.b", Data: []byte("restored")}
	conn := must.Get(b.server.InProcessConn())(t) // nats.go would reorder the headers
	_, header, _ := (&entry.Entry{Offset: 2, Time: 42, Subject: []byte(restored.Subject)}).Stored(nil)
	go fmt.Fprintf(conn, "CONNECT {\"headers\":true}\r\nHPUB orders.b %d %d\r\n%s%s\r\n", len(header), len(header)+len(restored.Data), header, restored.Data)
	go io.Copy(io.Discard, conn)
	must.WaitFor(t, time.Minute, "the escaped entry", func() bool { return must.Get(b.orders.Info(ctx))(t).State.LastSeq == 2 })
	b.publish(logstore.FillerPrefix+orders.Queue.Label(), "")
	b.publish("orders.c", "fourth", "deleted")
	must.NoError(t, b.orders.DeleteMsg(ctx, 5))
	seal := geo.Seal{Block: 7, Digest: [16]byte{1}}
	b.create(logstore.SealStream(orders), "seals", "geomq.seal.*")
	b.publish(logstore.SealSubject(seal.Block), string(logstore.EncodeSeal(seal)))
	journal := b.create("GEOMQ-QUEUES", "journal", "geomq.j.*")
	for _, key := range []string{"a", "b", "c"} {
		b.publish("geomq.j."+key, key)
	}
	must.NoError(t, errors.Join(journal.DeleteMsg(ctx, 1), journal.DeleteMsg(ctx, 3)))
	b.create("OWN", "", "own")
	b.stop()

	store := b.converted(Config{})
	if got, want := describe(t, store), "1=first 2=restored 4=fourth hole:3 hole:5"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if e := must.Get(store.Entry(ctx, orders, 2))(t); e.Time != 42 || e.Header != nil {
		t.Errorf("the restored entry is not canonical: %+v", e)
	}
	info := must.Get(store.Info(ctx, orders))(t)
	if !info.Created.Equal(b.orders.CachedInfo().Created) || info.Config.Metadata[logdef.EscapedKey] != "2-2" || info.Config.Metadata[logdef.DoubtKey] != "" {
		t.Errorf("the log was created at %s, and has the metadata %v", info.Created, info.Config.Metadata)
	}
	if seals := must.Get(store.Seals(orders).Seals(ctx, 0, 100))(t); len(seals) != 1 || seals[0].Digest != seal.Digest {
		t.Errorf("the seals are %v", seals)
	}
	queues := must.Get(store.OpenJournal(ctx, "QUEUES", 100))(t)
	if kept, added := must.Get(queues.Put(ctx, "b", []byte("b")))(t), must.Get(queues.Put(ctx, "a", nil))(t); kept != 2 || added != 4 {
		t.Errorf("the records have the sequences %d and %d, want 2 and 4", kept, added)
	}
	if !exists(datadir.Stream(b.data, "OWN")) {
		t.Error("a client's stream is gone")
	}
}

func TestDamageStaysDamage(t *testing.T) {
	b := newOldBroker(t)
	b.publish("orders.a", "<1>", "<2>", "<3>", "<4>", "<5>")
	b.stop()
	dir := datadir.Stream(b.data, orders.Stream())
	path := filepath.Join(dir, "msgs", "1.blk")
	damaged := []byte(strings.NewReplacer("<1>", "...", "<3>", "...").Replace(string(must.Get(os.ReadFile(path))(t))))
	must.NoError(t, os.WriteFile(path, damaged[:len(damaged)-3], 0o600))
	line := fmt.Appendf(nil, "%20d %10d %20d %10d %20d", 1, 1, 5, 1, 0)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "bounds"), fmt.Appendf(line, " %08x\n", crc32.ChecksumIEEE(line)), 0o600))

	var lost []geo.CommitLog
	store := b.converted(Config{TailLost: func(id geo.CommitLog) error {
		lost = append(lost, id)
		return nil
	}})
	if got, want := describe(t, store), "2=<2> 4=<4> damage:1 damage:3"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if doubt := must.Get(store.Info(t.Context(), orders))(t).Config.Metadata[logdef.DoubtKey]; doubt == "" || !slices.Equal(lost, []geo.CommitLog{orders}) {
		t.Errorf("offset 5 could be reused: the log's doubt is %q, and %v were reported", doubt, lost)
	}
}

func TestEarlierReleaseMayRunUntilTheCommit(t *testing.T) {
	b := newOldBroker(t)
	b.publish("orders.a", "1", "2")
	b.create("GONE@us-east", "origin", "gone")
	b.stop()
	if err := b.convert(Config{Conversion: Conversion{Free: func() (int64, error) { return 1 << 20, nil }}}); !errors.Is(err, ErrNoSpace) {
		t.Errorf("on a small disk: %v", err)
	}
	if err := b.convert(Config{Conversion: Conversion{Prepare: func() error { return net.ErrClosed }}}); !errors.Is(err, net.ErrClosed) {
		t.Fatal(err)
	}
	must.NoError(t, RemoveFiles(b.data))

	b.start()
	b.publish("orders.a", "3")
	must.NoError(t, must.Get(b.js.Stream(t.Context(), orders.Stream()))(t).DeleteMsg(t.Context(), 2))
	must.NoError(t, b.js.DeleteStream(t.Context(), "GONE@us-east"))
	b.stop()
	store := b.converted(Config{})
	if got, want := describe(t, store), "1=1 3=3 hole:2"; got != want || len(store.Names()) != 1 {
		t.Errorf("got %s and the logs %v, want %s", got, store.Names(), want)
	}
}

func TestLogWithoutItsMetadataIsNotConverted(t *testing.T) {
	b := newOldBroker(t)
	b.publish("orders.a", "1")
	b.stop()
	must.NoError(t, os.WriteFile(filepath.Join(datadir.Stream(b.data, orders.Stream()), server.JetStreamMetaFile), nil, 0o600))
	if err := b.convert(Config{}); !strings.Contains(fmt.Sprint(err), "restore that file") || InEngine(b.data) {
		t.Errorf("got %v", err)
	}
}

func TestOldLogsBesideTheEngineAreNotRemoved(t *testing.T) {
	b := newOldBroker(t)
	b.publish("orders.a", "1")
	b.stop()
	store := newStore(b.data)
	must.NoError(t, errors.Join(store.Start(t.Context()), store.Stop(), RemoveFiles(b.data)))
	if _, err := Pending(b.data); err == nil || OldBytes(b.data) == 0 {
		t.Errorf("got %v, and %d bytes are left", err, OldBytes(b.data))
	}
}

func TestConsumersBecomeCursors(t *testing.T) {
	b := newOldBroker(t)
	ctx := t.Context()
	b.publish("orders.a", "1", "2", "3", "4", "5", "6")
	revoked := time.Date(2200, time.January, 1, 0, 0, 0, 0, time.UTC)
	for _, cfg := range []jetstream.ConsumerConfig{
		{Durable: "GROUP", Metadata: map[string]string{"geomq.life": "3", "geomq.turn": "4"}},
		{Durable: "own"}, {Durable: "torn"}, {Durable: "new", DeliverPolicy: jetstream.DeliverNewPolicy, PauseUntil: &revoked},
	} {
		cfg.AckWait = time.Hour
		consumer := must.Get(b.orders.CreateConsumer(ctx, cfg))(t)
		if cfg.PauseUntil != nil {
			continue
		}
		// Offset 1 is pending, 2 is acknowledged, and 3 has been delivered twice.
		for _, reply := range []string{"", "+ACK", "-NAK", ""} {
			if m := must.Get(consumer.Next())(t); reply != "" {
				must.Get(b.js.Conn().RequestWithContext(ctx, m.Reply(), []byte(reply)))(t)
			}
		}
	}
	created := b.orders.CachedInfo().Created
	earlier := cursors.Stored{}
	for _, name := range []string{"cursor", "own"} { // the second is stale, because its JetStream consumer is not the same
		cfg := &server.ConsumerConfig{Durable: name, AckPolicy: server.AckExplicit}
		must.NoError(t, earlier.Import(created, server.SnapshotConsumerState{ConsumerConfig: cfg, ConsumerState: &server.ConsumerState{Delivered: server.SequencePair{Consumer: 5, Stream: 5}}}))
	}
	b.create(jsapi.CursorsStream, "journal", cursorsPrefix+"*")
	header := append([]byte{cursorVersion, beginsSnapshot | endsBatch}, make([]byte, cursorHeader-2)...)
	b.publish(cursorsPrefix+orders.Stream(), string(append(header, earlier.Encode(created)...)))
	b.stop()
	must.NoError(t, os.WriteFile(filepath.Join(datadir.Stream(b.data, orders.Stream()), "obs", "torn", "o.dat"), []byte("\x16\x02\x05"), 0o600))

	store := b.converted(Config{})
	batches, err := store.Cursors(orders).Load(ctx)
	must.NoError(t, err)
	stored := must.Get(cursors.DecodeStored(must.Get(store.Info(ctx, orders))(t).Created, batches))(t)
	for name, want := range map[string]string{"GROUP": "3 1x1 3x2 paused", "own": "3 1x1 3x2", "torn": "0", "new": "6", "cursor": "5"} {
		cursor := stored[name]
		if cursor == nil {
			t.Fatalf("%s is missing", name)
		}
		got := fmt.Sprint(cursor.Last())
		for offset, lease := range cursor.Ascending() {
			got += fmt.Sprintf(" %dx%d", offset, lease.Deliveries)
		}
		if s := cursor.Settings(); (s.Paused && s.Life == 3 && s.Turn == 4) || strings.Contains(s.Client, "pause_until") {
			got += " paused"
		}
		if got != want {
			t.Errorf("%s is at %s, want %s", name, got, want)
		}
	}
	if slices.Contains(store.Streams(), jsapi.CursorsStream) {
		t.Error("the cursors' stream has become a journal")
	}
}

// addPatch stores a patch for the first block of ORDERS, as 0.5.0 did.
func (b *oldBroker) addPatch(drop geo.Offset, entries ...entry.Entry) {
	fields := [][]byte{fmt.Appendf(nil, `{"version":1,"block":0,"part":0,"of":1,"drop":[%d]}`, drop)}
	for _, e := range entries {
		var packer mirror.Packer
		packer.Add(&e)
		fields = append(fields, mirror.Encode(nil, packer.Pack(mirror.Zstd)))
	}
	var part []byte
	for _, field := range fields {
		part = append(binary.AppendUvarint(part, uint64(len(field))), field...)
	}
	b.create(patches.Stream, "journal", "geomq.j.*")
	b.publish("geomq.j.ORDERS%40us-east%2F0%2Fa-1%2F0", string(part))
	b.publish("geomq.j.ORDERS%40us-east%2F0", `{"id":"a-1","parts":1}`)
	b.publish("geomq.j.ORDERS%40us-east%2F1", `{"id":"its-part-is-lost","parts":1}`)
	b.publish("geomq.j.GONE%40us-east%2F0", `{"id":"empty","parts":0}`)
}

func TestPatchesCorrectTheirLog(t *testing.T) {
	b := newOldBroker(t)
	b.publish("orders.a", "1", "2", "<unreadable>", "altered", "surplus", "6")
	patched := func(offset geo.Offset) entry.Entry {
		return entry.Entry{Offset: offset, Time: 42, Subject: []byte("orders.a"), Body: []byte("patched")}
	}
	b.addPatch(5, patched(3), patched(4), patched(9))
	b.stop()
	path := filepath.Join(datadir.Stream(b.data, orders.Stream()), "msgs", "1.blk")
	must.NoError(t, os.WriteFile(path, bytes.Replace(must.Get(os.ReadFile(path))(t), []byte("<un"), []byte("..."), 1), 0o600))

	store := b.converted(Config{})
	if got, want := describe(t, store), "1=1 2=2 3=patched 4=patched 6=6 hole:5"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if slices.Contains(store.Streams(), patches.Stream) {
		t.Error("the patches have become a journal")
	}
}

func TestViewThatWasNotSyncedIsUnclean(t *testing.T) {
	b := newOldBroker(t)
	view := must.Get(geo.ParseLogOrView("ORDERS@all"))(t)
	b.create(view.Stream(), "replica", "view")
	b.stop()
	store := b.converted(Config{Conversion: Conversion{TailSafe: func(string) bool { return false }}})
	ofView := must.Get(store.Unclean(t.Context(), view))(t)
	ofLog := must.Get(store.Unclean(t.Context(), orders))(t)
	if !ofView || ofLog {
		t.Errorf("unclean is %t for the view, and %t for the log, whose checkpoint decides", ofView, ofLog)
	}
}

func TestDefinitionsAreKnownBeforeAndAfterTheConversion(t *testing.T) {
	b := newOldBroker(t)
	b.stop()
	check := func(when string) {
		if got := must.Get(Definitions(b.data))(t); len(got) != 1 || got[orders].Subjects[0] != "orders.>" {
			t.Errorf("%s: the definitions are %v", when, got)
		}
	}
	check("before")
	must.NoError(t, b.convert(Config{}))
	check("after")
}

func TestSmallDiskIsRefusedBeforeAnyLogIsWritten(t *testing.T) {
	b := newOldBroker(t)
	random := make([]byte, 512<<10)
	rand.Read(random)
	b.publish("orders.a", slices.Repeat([]string{string(random)}, 8)...)
	b.stop()
	withFree := func(megabytes int64) Config {
		return Config{Conversion: Conversion{Free: func() (int64, error) { return reserveBytes + megabytes<<20, nil }}}
	}
	err := b.convert(withFree(3))
	if !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), "about 516 MiB are needed") {
		t.Errorf("without room for 4 MiB: %v", err)
	}
	if logs := must.Get(logstore.Definitions(b.data))(t); len(logs) > 0 {
		t.Errorf("the refused conversion has written %v", logs)
	}
	must.NoError(t, b.convert(withFree(5)))
}

func TestProgressIsLoggedEveryFewSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		m := newMeter(slog.New(slog.NewTextHandler(&logged, nil)), "converting", 1000e6)
		for range 7 {
			time.Sleep(time.Second)
			m.add(50e6)
		}
		lines := slices.Collect(strings.Lines(logged.String()))
		if len(lines) != 2 || !strings.Contains(lines[0], "megabytes=1000") || !strings.Contains(lines[1], "percent=25 megabytes_per_second=50 time_left=15s") {
			t.Errorf("the log has %q", lines)
		}
	})
}

func TestPlanChoosesAmongTheCopiesOfACluster(t *testing.T) {
	type copyOf struct {
		last, end, messages int
		older, corruptTail  bool
	}
	for _, c := range []struct {
		name      string
		copies    []copyOf
		unsettled bool
		source    string
		unclean   bool
	}{
		{name: "the longest", copies: []copyOf{{last: 8, messages: 8}, {last: 9, messages: 5}}, source: "b"},
		{name: "the more complete", copies: []copyOf{{last: 9, messages: 5}, {last: 9, messages: 9}}, source: "b"},
		{name: "not an earlier log", copies: []copyOf{{last: 99, end: 99, older: true}, {last: 9}}, source: "b"},
		{name: "one has lost its tail", copies: []copyOf{{last: 8, end: 9, corruptTail: true}, {last: 9}}, source: "b"},
		{name: "all have lost their tails", copies: []copyOf{{last: 7, end: 9}, {last: 8}}, source: "b", unclean: true},
		{name: "the longest is corrupt", copies: []copyOf{{last: 7}, {last: 8, corruptTail: true}}, source: "b", unclean: true},
		{name: "the Raft logs may have more", copies: []copyOf{{last: 9}, {last: 8}}, unsettled: true, source: "a", unclean: true},
	} {
		inventories := map[string]*inventory{}
		for i, of := range c.copies {
			own := &streamCopy{Name: orders.Stream(), Broker: string(rune('a' + i))}
			own.Config = logdef.OfOrigin(logdef.LogConfig{ID: orders, Replicas: 3}, nil)
			own.Contents = filestore.Contents{Offsets: geo.Range{First: 1, Last: geo.Offset(of.last)}, Messages: uint64(of.messages), End: geo.Offset(of.end), CorruptTail: of.corruptTail}
			if !of.older {
				own.Created = time.Unix(1, 0)
			}
			inventories[own.Broker] = &inventory{copies: []*streamCopy{own}}
		}
		p := must.Get(newPlan(inventories, c.unsettled))(t)
		image := must.Get(p.logImage(orders.Stream(), false))(t)
		if source := p.copies[orders.Stream()][0].Broker; source != c.source || image.Unclean != c.unclean {
			t.Errorf("%s: the source is %s, and unclean is %t", c.name, source, image.Unclean)
		}
	}
}

// BenchmarkConvert converts a log of 256 MB that compresses about as well as JSON events.
func BenchmarkConvert(b *testing.B) {
	const messages = 512 << 10
	source := b.TempDir()
	s := natstest.Start(b, &server.Options{JetStream: true, StoreDir: source})
	conn := natstest.Connect(b, s)
	js := must.Get(jetstream.New(conn))(b)
	must.Get(js.CreateStream(b.Context(), jetstream.StreamConfig{Name: orders.Stream(), Subjects: []string{"orders.>"}, Metadata: map[string]string{jsapi.MetaRole: "origin"}}))(b)
	for i := range messages {
		body := fmt.Appendf(nil, `{"id":%q,"page":%q,"number":%d,"comment":%q}`, rand.Text(), rand.Text(), i, bytes.Repeat([]byte("comment "), 50))
		if i%1000 == 999 || i == messages-1 {
			must.Get(js.Publish(b.Context(), "orders.a", body))(b)
		} else {
			must.NoError(b, conn.Publish("orders.a", body))
		}
	}
	natstest.Stop(s)
	must.NoError(b, os.Rename(filepath.Join(source, "jetstream", server.DEFAULT_GLOBAL_ACCOUNT), filepath.Join(source, "jetstream", datadir.AppAccount)))
	b.SetBytes(OldBytes(source))
	began := cpuTime(b)
	for b.Loop() {
		must.NoError(b, os.RemoveAll(logstore.Dir(source)))
		must.NoError(b, Convert(b.Context(), Config{Data: source, Broker: "us-east-1", Conversion: Conversion{Log: discard}}, soloHost{store: newStore(source)}))
	}
	megabytes := float64(b.N) * float64(OldBytes(source)) / 1e6
	b.ReportMetric(1000*(cpuTime(b)-began).Seconds()/megabytes, "cpu-ms/MB")
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	must.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
