package backup_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/restoring"
)

// shortAge is a max_age or TTL that has passed by the time of the restore.
const shortAge = 2 * time.Second

// TestRestorePreservesWhatClientsSee backs up and restores a region with random streams, and compares their
// settings, messages and consumers through a client.
func TestRestorePreservesWhatClientsSee(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 1)
	checkRestores(t, testkit.Seed(t), 1, singleRegion(t))
}

// checkRestores fills a region, and then backs up, erases and restores it the given number of times.
func checkRestores(t *testing.T, seed uint64, rounds int, nodes ...*configs.Config) {
	rng := rand.New(rand.NewPCG(seed, 0))
	for _, cfg := range nodes {
		cfg.Logs[0].View = true
	}
	live := startAll(t, nodes)
	live[0].publish(t, 1, 1+rng.IntN(100))
	c := &contents{t: t, rng: rng, js: live[0].js, replicas: len(nodes), downstream: map[string]string{}}
	for i, kind := range rng.Perm(len(streamKinds)) {
		streamKinds[kind](c, fmt.Sprintf("S%02d", i))
	}
	at := t.TempDir()
	for round := range rounds {
		c.probe()
		if err := must.Get(c.js.Stream(t.Context(), c.consumed))(t).Purge(t.Context()); err != nil {
			t.Fatal(err)
		}
		before := observe(t, c.js)
		c.addExpiring()
		index := live[0].backUp(t, at, 0)
		used := uint64(round+1) * uint64(geo.GrowthBound(0))
		for i, r := range live {
			r.stop()
			if err := os.RemoveAll(nodes[i].Data); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Until(c.expired)) // the server's clock cannot be faked
		differences, err := restoring.Into(t.Context(), restoring.Config{Store: openStore(t, at), Index: index, Rejoin: true}, nodes...)
		if err != nil {
			t.Fatal(err)
		}
		c.checkDifferences(differences, index.Streams)
		live = startAll(t, nodes)
		c.js = live[0].js
		after := observe(t, c.js)
		for _, name := range slices.Sorted(maps.Keys(before)) {
			if !slices.Equal(before[name], after[name]) {
				t.Errorf("%s before the backup:\n%s\nafter the restore:\n%s", name, strings.Join(before[name], "\n"), strings.Join(after[name], "\n"))
			}
		}
		c.probe()
		if n := len(messagesOf(t, must.Get(c.js.Stream(t.Context(), c.consumed))(t))); n != 1 {
			t.Errorf("%s has %d messages, want only the new one", c.consumed, n)
		}
		await(t, "the control log continues at new offsets", func() bool {
			s, err := c.js.Stream(t.Context(), "GEOMQ@us-east")
			return err == nil && s.CachedInfo().State.LastSeq > used
		})
		for _, log := range []string{"ORDERS@us-east", "ORDERS@all"} {
			await(t, log+" has a new entry", func() bool {
				m, err := must.Get(c.js.Stream(t.Context(), log))(t).GetLastMsgForSubject(t.Context(), "orders.probe")
				return err == nil && string(m.Data) == fmt.Sprint("probe ", c.probes) && m.Sequence > used
			})
			if _, err := must.Get(c.js.Stream(t.Context(), log))(t).Info(t.Context(), jetstream.WithDeletedDetails(true)); err == nil {
				t.Errorf("%s lists the sequences that the restore skipped", log)
			}
		}
	}
}

// contents creates random streams.
type contents struct {
	t        *testing.T
	rng      *rand.Rand
	js       jetstream.JetStream
	replicas int
	// downstream maps each stream with a source or a mirror to a subject that reaches it.
	downstream map[string]string
	probes     int
	// consumed is a stream that is purged before each backup.
	consumed string
	// inMemory are the streams that a restore must report, and expired is when the expiring messages are gone.
	inMemory []string
	expired  time.Time
}

// streamKinds each create a stream, and perhaps its source.
var streamKinds = []func(c *contents, name string){
	func(c *contents, name string) { c.create(name, func(*jetstream.StreamConfig) {}) },
	func(c *contents, name string) {
		c.create(name, func(cfg *jetstream.StreamConfig) { cfg.Storage = jetstream.MemoryStorage })
		c.inMemory = append(c.inMemory, name)
	},
	func(c *contents, name string) {
		s := c.create(name, func(*jetstream.StreamConfig) {})
		must.Get(s.CreateConsumer(c.t.Context(), jetstream.ConsumerConfig{Durable: "memory", MemoryStorage: true}))(c.t)
		c.inMemory = append(c.inMemory, name)
	},
	func(c *contents, name string) { // limits that the contents exceed
		s := c.create(name, func(*jetstream.StreamConfig) {})
		must.Get(c.js.Publish(c.t.Context(), name+".large", make([]byte, 2000)))(c.t)
		must.Get(s.CreateConsumer(c.t.Context(), jetstream.ConsumerConfig{Durable: "second"}))(c.t)
		cfg := s.CachedInfo().Config
		cfg.MaxMsgSize, cfg.MaxConsumers, cfg.Sealed = 1000, 1, c.rng.IntN(2) == 0
		must.Get(c.js.UpdateStream(c.t.Context(), cfg))(c.t)
	},
	func(c *contents, name string) {
		c.create(name, func(cfg *jetstream.StreamConfig) { cfg.Retention = jetstream.WorkQueuePolicy })
	},
	func(c *contents, name string) {
		c.create(name, func(cfg *jetstream.StreamConfig) { cfg.Retention = jetstream.InterestPolicy })
	},
	func(c *contents, name string) {
		// A mirror would answer some of the direct gets, with messages that its source has removed.
		c.create(name+"UP", func(cfg *jetstream.StreamConfig) { cfg.AllowDirect = false })
		c.follow(jetstream.StreamConfig{Name: name, Mirror: &jetstream.StreamSource{Name: name + "UP"}}, name+"UP.probe")
	},
	func(c *contents, name string) {
		c.create(name+"UP", func(*jetstream.StreamConfig) {})
		c.follow(jetstream.StreamConfig{Name: name, Sources: []*jetstream.StreamSource{{Name: name + "UP"}}}, name+"UP.probe")
	},
	func(c *contents, name string) {
		source := &jetstream.StreamSource{Name: "ORDERS@us-east", FilterSubject: []string{"", "orders.*"}[c.rng.IntN(2)]}
		c.follow(jetstream.StreamConfig{Name: name, Sources: []*jetstream.StreamSource{source}}, "orders.probe")
	},
	func(c *contents, name string) { // no message shows how far the source was read
		c.create(name+"UP", func(cfg *jetstream.StreamConfig) { cfg.MaxMsgs = 0 })
		c.follow(jetstream.StreamConfig{Name: name, Sources: []*jetstream.StreamSource{{Name: name + "UP"}}}, name+"UP.probe")
		c.consumed = name
	},
}

// create makes a stream with random limits, messages and deletions, and a consumer that has acknowledged some.
func (c *contents) create(name string, change func(*jetstream.StreamConfig)) jetstream.Stream {
	t, ctx, rng := c.t, c.t.Context(), c.rng
	cfg := jetstream.StreamConfig{
		Name: name, Subjects: []string{name + ".>"}, Replicas: []int{1, c.replicas}[rng.IntN(2)],
		MaxAge: time.Duration(rng.IntN(2)) * time.Hour, MaxMsgs: int64(rng.IntN(2) * (20 + rng.IntN(20))), MaxMsgsPerSubject: int64(rng.IntN(3) * 4),
		FirstSeq: uint64(rng.IntN(2) * rng.IntN(5000)), Compression: jetstream.StoreCompression(rng.IntN(2)), AllowDirect: rng.IntN(2) == 0,
		DenyPurge: rng.IntN(2) == 0, Metadata: map[string]string{"owner": fmt.Sprint(rng.Int())},
	}
	change(&cfg)
	s := c.add(cfg)
	reader := must.Get(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "reader", AckWait: time.Hour, MaxDeliver: 1 + rng.IntN(9)}))(t)
	for range rng.IntN(30) {
		m := &nats.Msg{Subject: fmt.Sprintf("%s.%d", name, rng.IntN(4)), Data: []byte(strings.Repeat("x", rng.IntN(200)))}
		if rng.IntN(2) == 0 {
			m.Header = nats.Header{"Trace": {fmt.Sprint(rng.Int())}}
		}
		if ack := must.Get(c.js.PublishMsg(ctx, m))(t); rng.IntN(6) == 0 {
			if err := s.DeleteMsg(ctx, ack.Sequence); err != nil {
				t.Fatal(err)
			}
		}
	}
	if n := rng.IntN(5); n > 0 {
		for m := range must.Get(reader.FetchNoWait(n))(t).Messages() {
			if err := m.DoubleAck(ctx); err != nil {
				t.Fatal(err)
			}
		}
	}
	return s
}

func (c *contents) add(cfg jetstream.StreamConfig) (s jetstream.Stream) {
	await(c.t, "stream "+cfg.Name+" is created", func() bool { // a cluster refuses until its brokers know each other
		created, err := c.js.CreateOrUpdateStream(c.t.Context(), cfg)
		s = created
		return err == nil
	})
	return s
}

func (c *contents) follow(cfg jetstream.StreamConfig, subject string) jetstream.Stream {
	c.downstream[cfg.Name] = subject
	return c.add(cfg)
}

// probe publishes to every source and waits until the message has arrived. Sources are read in order, so a message
// that is taken twice is there by then.
func (c *contents) probe() {
	t, ctx := c.t, c.t.Context()
	c.probes++
	body := fmt.Sprint("probe ", c.probes)
	for _, subject := range slices.Compact(slices.Sorted(maps.Values(c.downstream))) {
		await(t, subject+" is accepted", func() bool {
			_, err := c.js.Publish(ctx, subject, []byte(body), jetstream.WithMsgID(body))
			return err == nil
		})
	}
	all := maps.Clone(c.downstream)
	all["ORDERS@all"] = "orders.probe"
	for name, subject := range all {
		await(t, name+" has "+body, func() bool {
			s, err := c.js.Stream(ctx, name)
			if err != nil {
				return false
			}
			m, err := s.GetLastMsgForSubject(ctx, subject)
			return err == nil && string(m.Data) == body
		})
		seen := map[string]bool{}
		for _, m := range messagesOf(t, must.Get(c.js.Stream(ctx, name))(t)) {
			from := strings.Fields(m.Header.Get("Nats-Stream-Source"))
			if len(from) == 0 {
				continue
			}
			if origin := from[0] + " " + from[1]; seen[origin] {
				t.Errorf("%s accepted message %s again", name, origin)
			} else {
				seen[origin] = true
			}
		}
	}
}

// addExpiring adds streams whose messages expire between the backup and the restore.
func (c *contents) addExpiring() {
	c.add(jetstream.StreamConfig{Name: "AGE", Subjects: []string{"age"}, MaxAge: shortAge})
	c.add(jetstream.StreamConfig{Name: "TTL", Subjects: []string{"ttl"}, AllowMsgTTL: true})
	must.Get(c.js.Publish(c.t.Context(), "age", nil))(c.t)
	must.Get(c.js.Publish(c.t.Context(), "ttl", nil, jetstream.WithMsgTTL(shortAge)))(c.t)
	c.expired = time.Now().Add(shortAge)
}

// checkDifferences requires that a restore names exactly the streams that were in memory or have lost messages.
func (c *contents) checkDifferences(differences []restoring.Difference, saved []backup.Stream) {
	want := c.inMemory
	c.inMemory = nil
	for _, s := range saved {
		if (s.Name == "AGE" || s.Name == "TTL") && s.Messages > 0 { // a slow backup finds none
			want = append(want, s.Name)
		}
	}
	var got []string
	for _, d := range differences {
		if got = append(got, d.Stream); d.Unexpected {
			c.t.Errorf("unexpected difference %s", d)
		}
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(slices.Compact(got), want) {
		c.t.Errorf("differences %v, want them for %v", differences, want)
	}
}

// observe describes each stream that does not expire: its settings, messages and durable consumers.
func observe(t *testing.T, js jetstream.JetStream) map[string][]string {
	t.Helper()
	ctx, all := t.Context(), map[string][]string{}
	names := js.StreamNames(ctx)
	for name := range names.Name() {
		if !strings.HasPrefix(name, "S") && !strings.HasPrefix(name, "ORDERS@") {
			continue
		}
		s := must.Get(js.Stream(ctx, name))(t)
		var lines []string
		if cfg := s.CachedInfo().Config; strings.HasPrefix(name, "S") {
			cfg.Storage = jetstream.FileStorage
			lines = append(lines, string(must.Get(json.Marshal(cfg))(t)))
		}
		for _, m := range messagesOf(t, s) {
			if from := strings.Fields(m.Header.Get("Nats-Stream-Source")); len(from) > 0 {
				m.Header.Set("Nats-Stream-Source", strings.Join(from[:5], " ")) // without the source's identity
			}
			lines = append(lines, fmt.Sprintf("%d %d %s %v %q", m.Sequence, m.Time.UnixNano(), m.Subject, m.Header, m.Data))
		}
		for _, durable := range []string{"reader", "second", "memory"} {
			if c, err := s.Consumer(ctx, durable); !errors.Is(err, jetstream.ErrConsumerNotFound) {
				info := must.Get(c, err)(t).CachedInfo()
				lines = append(lines, fmt.Sprintf("%s: max_deliver %d, %d to process", durable, info.Config.MaxDeliver, info.NumPending+uint64(info.NumAckPending)))
			}
		}
		all[name] = lines
	}
	if err := names.Err(); err != nil {
		t.Fatal(err)
	}
	return all
}

func messagesOf(t *testing.T, s jetstream.Stream) (all []*jetstream.RawStreamMsg) {
	t.Helper()
	for next := uint64(1); ; next = all[len(all)-1].Sequence + 1 {
		m, err := s.GetMsg(t.Context(), next, jetstream.WithGetMsgSubject(">"))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return all
		}
		m = must.Get(m, err)(t)
		maps.DeleteFunc(m.Header, func(name string, _ []string) bool { // added by a direct get
			return slices.Contains([]string{"Nats-Stream", "Nats-Subject", "Nats-Sequence", "Nats-Time-Stamp"}, name)
		})
		all = append(all, m)
	}
}
