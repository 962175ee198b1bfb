package logstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/log/part"
	"geomq/broker/log/part/parttest"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/broker/store/engine"
	"geomq/broker/store/publish"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

var testLog = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

func TestMain(m *testing.M) { parallel.Run(m, parallel.All) }

type noPolicy struct{ Producers }

func (noPolicy) Policy(geo.CommitLog, bool) publish.Part { return publish.Part{} }

// startAlone starts a standalone Store that has no server, and thus no producers.
func startAlone(t *testing.T, edits ...func(*Config)) *Store {
	offline := func() wire.Config {
		return wire.Config{Dial: func(context.Context) (net.Conn, error) { return nil, net.ErrClosed }}
	}
	cfg := Config{
		Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), System: offline, Producers: noPolicy{}, Log: slog.New(slog.DiscardHandler),
		App: publish.Broker{
			Wire:      offline,
			Token:     func(purpose string) string { return "token" },
			SendQueue: func() (publish.SendQueue, error) { return nil, net.ErrClosed },
		},
	}
	for _, edit := range edits {
		edit(&cfg)
	}
	s := New(cfg)
	must.NoError(t, s.Start(t.Context()))
	t.Cleanup(func() { must.NoError(t, s.Stop()) })
	return s
}

// startWithReplica is like startAlone, and creates an empty replica of testLog.
func startWithReplica(t *testing.T) *Store {
	s := startAlone(t)
	must.NoError(t, s.Create(t.Context(), testLog, logdef.OfReplica(logdef.ReplicaConfig{ID: testLog})))
	return s
}

// sized returns entries from offset 1 on, with bodies of these sizes. The entry at offset n was stored n minutes after start.
func sized(start time.Time, sizes ...int) (entries []entry.Entry) {
	for i, size := range sizes {
		at := start.Add(time.Duration(i+1) * time.Minute).UnixNano()
		entries = append(entries, entry.Entry{Offset: geo.Offset(i + 1), Time: at, Kept: at, Subject: []byte("a"), Body: make([]byte, size)})
	}
	return entries
}

func TestRetentionRemovesNoMoreThanItsLimitsRequire(t *testing.T) {
	t.Parallel()
	s := startWithReplica(t)
	start := time.Now().Add(-time.Hour)
	a := must.Get(s.Appender(t.Context(), testLog, AppenderConfig{}))(t)
	must.NoError(t, a.Append(t.Context(), sized(start, 9000, 69, 69, 69, 69, 69, 69, 69))) // each counts 31 bytes more
	must.NoError(t, s.Holes(testLog).DeleteEntries(t.Context(), []geo.Offset{4, 5}))
	store := must.Get(s.Open(testLog))(t)
	extent := store.Extent()
	now := start.Add(10 * time.Minute)
	for _, c := range []struct {
		name   string
		limits server.StreamConfig
		want   geo.Offset
	}{
		{"no limit", server.StreamConfig{}, 1},
		{"one large entry suffices", server.StreamConfig{MaxBytes: 500}, 2},
		{"one byte too many", server.StreamConfig{MaxBytes: 499}, 3},
		{"holes do not count", server.StreamConfig{MaxMsgs: 5}, 2},
		{"a hole is not kept at the front", server.StreamConfig{MaxMsgs: 3}, 6},
		{"age", server.StreamConfig{MaxAge: 8 * time.Minute}, 2},
		{"the strictest limit", server.StreamConfig{MaxAge: 3 * time.Minute, MaxMsgs: 5}, 7},
		{"everything", server.StreamConfig{MaxAge: time.Minute}, 9},
	} {
		if got := New(Config{}).firstToKeep(testLog, store, &extent, &c.limits, now); got != c.want {
			t.Errorf("%s: the log would begin at %d, want %d", c.name, got, c.want)
		}
		held := New(Config{PermitTrim: func(geo.CommitLog, geo.Offset) geo.Offset { return 2 }})
		if got := held.firstToKeep(testLog, store, &extent, &c.limits, now); got != min(c.want, 2) {
			t.Errorf("%s: while offset 2 is needed, the log would begin at %d", c.name, got)
		}
	}
}

func TestTrimFailsIfTheLimitsWereRaisedMeanwhile(t *testing.T) {
	t.Parallel()
	s := startWithReplica(t)
	a := must.Get(s.Appender(t.Context(), testLog, AppenderConfig{}))(t)
	must.NoError(t, a.Append(t.Context(), sized(time.Now().Add(-time.Hour), 1, 1)))
	setAge := func(age time.Duration) {
		must.NoError(t, s.Change(t.Context(), testLog, func(info *server.StreamInfo) (server.StreamConfig, error) {
			info.Config.MaxAge = age
			return info.Config, nil
		}))
	}
	setAge(2 * time.Hour)
	trims, _ := s.dueTrims(s.engine.Load(), time.Now().Add(2*time.Hour))
	setAge(0)
	if len(trims) != 1 || !isConflict(s.do(t.Context(), trims[0])) {
		t.Errorf("the trims %+v were not refused", trims)
	}
}

func TestSealsMatchAModel(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	seals := startWithReplica(t).Seals(testLog)
	ctx := t.Context()
	var model []geo.Seal
	for step := range 400 {
		next := geo.Block(0)
		if len(model) > 0 {
			next = model[len(model)-1].Block + 1
		}
		some := geo.Block(random.Uint64N(uint64(next) + 2))
		switch random.IntN(12) {
		case 0:
			last := next.Range().First - 1 - geo.Offset(random.Uint64N(min(uint64(next), 6)*geo.BlockSize+1))
			must.NoError(t, seals.DropSeals(ctx, last))
			model = slices.DeleteFunc(model, func(s geo.Seal) bool { return s.Block.Range().Last > last })
		case 1:
			must.NoError(t, seals.TrimSeals(ctx, some.Range().First))
			model = slices.DeleteFunc(model, func(s geo.Seal) bool { return s.Block < min(some, next-1) })
		default:
			seal := geo.Seal{Block: next + geo.Block(random.IntN(2)*random.IntN(40)), Digest: [16]byte{byte(step)}}
			must.NoError(t, errors.Join(seals.PutSeal(ctx, seal), seals.PutSeal(ctx, seal)))
			model = append(model, seal)
			seal.Digest[1]++
			if err := seals.PutSeal(ctx, seal); !errors.Is(err, ErrSealed) {
				t.Fatalf("step %d: another seal of block %d: %v", step, seal.Block, err)
			}
		}
		last := some + geo.Block(random.IntN(60))
		want := slices.DeleteFunc(slices.Clone(model), func(s geo.Seal) bool { return s.Block < some || s.Block > last })
		if got := must.Get(seals.Seals(ctx, some, last))(t); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("step %d: the blocks %d to %d have\n%v, want\n%v", step, some, last, got, want)
		}
	}
}

func TestConcurrentHandlesStoreOneRecordForEachKey(t *testing.T) {
	t.Parallel()
	s := startAlone(t)
	const writers, keys = 4, 30
	winners := make([][]string, writers)
	var writing sync.WaitGroup
	for w := range writers {
		j := must.Get(s.OpenJournal(t.Context(), "TEST", 100))(t)
		writing.Go(func() {
			for key := range keys {
				switch seq, err := j.Put(t.Context(), fmt.Sprint(key), fmt.Append(nil, w)); {
				case err == nil:
					winners[w] = append(winners[w], fmt.Sprintf("%d %d=%d", seq, key, w))
				case !errors.Is(err, ErrKeyExists):
					t.Error(err)
				}
			}
		})
	}
	writing.Wait()
	var stored []string
	j := must.Get(s.OpenJournal(t.Context(), "TEST", 100))(t)
	must.NoError(t, j.Each(t.Context(), 1, func(r Record) error {
		stored = append(stored, fmt.Sprintf("%d %s=%s", r.Seq, r.Key, r.Data))
		return nil
	}))
	want := slices.Concat(winners...)
	slices.Sort(stored)
	slices.Sort(want)
	if len(stored) != keys || !slices.Equal(stored, want) {
		t.Errorf("the journal has %q, and %q were acknowledged", stored, want)
	}
}

func TestInterruptedCreationLeavesNoLog(t *testing.T) {
	t.Parallel()
	s := startAlone(t)
	ctx := t.Context()
	must.NoError(t, s.createPart(ctx, testLog, engine.Placement{Copies: 1}, shard.Config{Fenced: true}))
	if _, err := s.Info(ctx, testLog); !jsapi.HasCode(err, jsapi.CodeStreamNotFound) || len(s.Parts()) > 0 {
		t.Fatalf("a part without a definition is a log: %v, %v", s.Parts(), err)
	}
	must.NoError(t, s.Create(ctx, testLog, logdef.OfReplica(logdef.ReplicaConfig{ID: testLog, First: 500})))
	if extent := logdef.Extent(must.Get(s.Info(ctx, testLog))(t)); extent.First != 500 || extent.Last != 499 {
		t.Errorf("the log has %+v", extent)
	}
}

// No caller defines an existing replica again, so its link would confirm entries as synced that are not.
func TestAppenderAppliesChangedFlushAndCompression(t *testing.T) {
	t.Parallel()
	var changed atomic.Bool
	s := startAlone(t, func(cfg *Config) {
		cfg.Lazy = func(geo.CommitLog) bool { return !changed.Load() }
		cfg.Compressed = func(geo.CommitLog) bool { return !changed.Load() }
	})
	must.NoError(t, s.Create(t.Context(), testLog, logdef.OfReplica(logdef.ReplicaConfig{ID: testLog})))
	changed.Store(true)
	must.Get(s.Appender(t.Context(), testLog, AppenderConfig{}))(t)
	have := must.Get(s.read(t.Context(), engine.Query{Part: testLog}))(t)
	if have.Config.Lazy || !have.Config.Raw {
		t.Errorf("the replica has the configuration %+v", have.Config)
	}
}

func TestReplicaStoresChunksAsTheyArrive(t *testing.T) {
	t.Parallel()
	const skew = time.Second
	entries := sized(time.Now().Add(-48*time.Hour), slices.Repeat([]int{100}, 2*geo.BlockSize)...)
	builder := chunk.NewBuilder(0, 1<<20)
	for i := range entries {
		builder.Add(&entries[i])
		entries[i].Kept += int64(skew)
	}
	var sent []chunk.Packed
	for _, c := range builder.Complete() {
		packed, _ := chunk.Pack(chunk.Encode(nil, c, chunk.Zstd))
		sent = append(sent, packed)
	}
	for _, compressed := range []bool{true, false} {
		s := startAlone(t, func(cfg *Config) { cfg.Compressed = func(geo.CommitLog) bool { return compressed } })
		must.NoError(t, s.Create(t.Context(), testLog, logdef.OfReplica(logdef.ReplicaConfig{ID: testLog})))
		appender := must.Get(s.Appender(t.Context(), testLog, AppenderConfig{}))(t)
		stale := must.Get(s.Appender(t.Context(), testLog, AppenderConfig{}))(t)
		if _, refused := errors.AsType[*SequenceError](appender.AppendChunks(t.Context(), sent[1:], skew)); !refused {
			t.Error("a chunk has skipped offsets")
		}
		must.NoError(t, appender.AppendChunks(t.Context(), sent, skew))
		if _, fenced := errors.AsType[*jsapi.FencedError](stale.AppendChunks(t.Context(), sent, skew)); !fenced {
			t.Error("a second writer was not fenced")
		}

		local := must.Get(s.Open(testLog))(t)
		batch := part.Batch{Sequential: true, StoredOnly: true}
		testkit.Await(t, time.Minute, func(context.Context) error {
			must.NoError(t, local.ReadBatch(1, 1<<20, &batch))
			return parttest.CompareEntries(batch.Entries, entries)
		})
		if reflect.DeepEqual(batch.Chunks, sent) != compressed {
			t.Errorf("compressed: %t, but the replica has %d chunks to send", compressed, len(batch.Chunks))
		}
	}
}
