package restoring

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/node/operations/export"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
)

func openBroker(t *testing.T) (*broker.Broker, jetstream.JetStream) {
	b := must.Get(broker.Open(t.Context(), broker.Config{Name: "a-1", Cluster: "a", Data: filepath.Join(t.TempDir(), "data"), Listen: "127.0.0.1:0", Secret: []byte("secret")}))(t)
	t.Cleanup(func() { b.Close() })
	conn := must.Get(nats.Connect(b.URL()))(t)
	t.Cleanup(conn.Close)
	return b, must.Get(jetstream.New(conn))(t)
}

// brokerSource is a backup.Source for a broker without a node.
type brokerSource struct{ *broker.Broker }

func (b brokerSource) Region(ctx context.Context) (saved.Region, error) {
	streams, err := b.Archives().Streams(ctx)
	return saved.Region{Region: "a", Streams: streams}, err
}

func (b brokerSource) Stream(ctx context.Context, s saved.Stream) (saved.Stream, error) {
	return b.Archives().Stream(ctx, s.Team, s.Name)
}

func (b brokerSource) Messages(ctx context.Context, s saved.Stream, r geo.Range) (io.ReadCloser, error) {
	var buf bytes.Buffer
	out := export.NewFrameWriter(&buf)
	if err := b.Archives().Messages(ctx, s.Team, s.Name, r, func(e *entry.Entry) error { return out.Add(e) }); err != nil {
		return nil, err
	}
	return io.NopCloser(&buf), out.Close()
}

// TestCompareNamesEachDifference changes a restored stream and compares it again.
func TestCompareNamesEachDifference(t *testing.T) {
	ctx := t.Context()
	cfg := jetstream.StreamConfig{Name: "STOCK", Subjects: []string{"stock"}}
	fill := func(js jetstream.JetStream, messages int) jetstream.Stream {
		s := must.Get(js.CreateStream(ctx, cfg))(t)
		for range messages {
			must.Get(js.Publish(ctx, "stock", nil))(t)
		}
		return s
	}
	from, js := openBroker(t)
	must.Get(fill(js, 5).CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "reader"}))(t)
	r := Config{Store: must.Get(store.Open(ctx, t.TempDir()))(t)}
	r.Index = must.Get(backup.Make(ctx, backup.Config{Source: brokerSource{from}, Store: r.Store}))(t)

	to, js := openBroker(t)
	streams := must.Get(r.streams(&configs.Config{}, true))(t)
	if found := must.Get(r.restoreAll(ctx, []*broker.Broker{to}, streams, &backup.Progress{}))(t); len(found) > 0 {
		t.Fatalf("differences of an exact restore: %v", found)
	}
	expect := func(change error, want ...string) {
		t.Helper()
		var got []string
		for _, d := range must.Get(r.compare(ctx, []*broker.Broker{to}, streams[0]))(t) {
			got = append(got, fmt.Sprint(d.Unexpected, " ", d.Text))
		}
		for i := range want {
			want[i] = "true " + want[i]
		}
		if change != nil || !slices.Equal(got, want) {
			t.Errorf("%v: differences %q, want %q", change, got, want)
		}
	}
	const noReader = "consumer reader is missing"
	restored := must.Get(js.Stream(ctx, "STOCK"))(t)
	must.Get(restored.UpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: "reader", MaxDeliver: 3}))(t)
	expect(nil, "setting max_deliver of consumer reader differs")
	expect(restored.DeleteConsumer(ctx, "reader"), noReader)
	expect(restored.DeleteMsg(ctx, 5), noReader, "messages missing: 1, in sequences 5")
	expect(restored.DeleteMsg(ctx, 2), noReader, "messages missing: 2, in sequences 2…5")
	expect(js.DeleteStream(ctx, "STOCK"), "it is missing")
	cfg.Description = "another stream"
	fill(js, 4)
	expect(nil, "its setting description differs", noReader, "it ends at sequence 4 instead of 5")
	fill(js, 1)
	expect(nil, "its setting description differs", noReader, "messages altered: 5, in sequences 1…5")
}

func TestCompactedLogMayLackOnlySupersededEntries(t *testing.T) {
	ctx := t.Context()
	id := geo.CommitLog{Log: geo.Bucket("conf").Log(1), Queue: geo.SoleQueue, Origin: "b"}
	var entries []entry.Entry
	for i, key := range []string{"old", "only", "old", "last"} {
		entries = append(entries, entry.Entry{Offset: geo.Offset(i + 1), Time: 1, Subject: []byte("$KV.conf." + key)})
	}
	brokerWith := func(entries []entry.Entry) *broker.Broker {
		b, _ := openBroker(t)
		log := must.Get(b.OpenReplica(ctx, logdef.ReplicaConfig{ID: id}))(t)
		appender := must.Get(log.Appender(ctx, logstore.AppenderConfig{}))(t)
		skipped := appender.Skip(ctx, entries[0].Offset-1)
		if err := errors.Join(skipped, appender.Append(ctx, entries), appender.Settle(ctx), appender.Close()); err != nil {
			t.Fatal(err)
		}
		return b
	}
	r := Config{Store: must.Get(store.Open(ctx, t.TempDir()))(t)}
	r.Index = must.Get(backup.Make(ctx, backup.Config{Source: brokerSource{brokerWith(entries)}, Store: r.Store}))(t)
	all := must.Get(r.streams(&configs.Config{}, true))(t)
	log := all[slices.IndexFunc(all, func(s *stream) bool { return s.Name == id.Stream() })]

	expected, unexpected, err := r.compareMessages(ctx, brokerWith(entries[2:]).Archives(), log)
	if err != nil {
		t.Fatal(err)
	}
	if want := "1 of 4 messages were removed, in sequences 1: superseded by newer entries with their keys"; !slices.Equal(expected, []string{want}) {
		t.Errorf("expected differences %q, want %q", expected, want)
	}
	if want := "messages missing: 1, in sequences 2"; !slices.Equal(unexpected, []string{want}) {
		t.Errorf("unexpected differences %q, want %q", unexpected, want)
	}
}

// TestSourceSkipsSequencesThatItsMirrorHas covers a mirror that is backed up after its source has grown.
func TestSourceSkipsSequencesThatItsMirrorHas(t *testing.T) {
	r := Config{Index: &backup.Index{Streams: []backup.Stream{
		{Stream: saved.Stream{Name: "C", First: 1, Last: 3, Messages: 3, Sources: map[string]uint64{"B > >": 12}, Config: []byte(`{"sources":[{"name":"B"}]}`)}},
		{Stream: saved.Stream{Name: "B", First: 1, Last: 9, Messages: 9, Config: []byte(`{"mirror":{"name":"A"}}`)}},
		{Stream: saved.Stream{Name: "A", First: 8, Last: 7, Config: []byte(`{}`)}},
	}}}
	got := ""
	for _, s := range must.Get(r.streams(&configs.Config{}, true))(t) {
		got += fmt.Sprintf("%s %d-%d ", s.Name, s.First, s.Last)
	}
	if want := "A 13-12 B 1-12 C 1-3 "; got != want {
		t.Errorf("streams %q, want %q", got, want)
	}
}
