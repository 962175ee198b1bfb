package consensus

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/broker/store/shard"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

// process is a member that has its own goroutines.
type process struct {
	*broker
	member atomic.Pointer[Member]
	stop   func()
}

func (p *process) start(t *testing.T, all []*process) {
	cfg := p.config()
	cfg.Send = func(to string, data []byte) {
		if m := all[to[0]-'a'].member.Load(); m != nil {
			m.Receive(p.name, data)
		}
	}
	m := must.Get(Open(cfg))(t)
	m.Place(p.cluster.placement)
	p.member.Store(m)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- m.Run(ctx) }()
	p.stop = func() {
		cancel()
		must.NoError(t, <-ended)
		must.NoError(t, m.Close())
	}
}

// use calls each method that any goroutine may call. It stores the offset of each acknowledged append.
func use(m *Member, acknowledged *atomic.Uint64) {
	m.Status()
	m.Leads(time.Now())
	m.Changed()
	m.Parts()
	m.Confirm(func(error) {})
	if store, err := m.Read(orders); err == nil {
		store.Extent()
	}
	w := m.Writer()
	if w == nil {
		return
	}
	w.Lock()
	defer w.Unlock()
	if w.Err() != nil || w.Full() {
		return
	}
	_ = w.Create(orders, shard.Config{Raw: true, DedupeWindow: time.Second}, time.Now()) // it exists after the first time
	appendNext(w)
	last := w.Tail(orders).Next() - 1
	w.After(func(err error) {
		if err == nil {
			acknowledged.Store(uint64(last))
		}
	})

	compacted := geo.CommitLog{Log: "KEYS", Origin: "east"}
	_ = w.Create(compacted, shard.Config{Raw: true, History: 1}, time.Now())
	tail := w.Tail(compacted)
	tail.Append(new(entryAt(tail.Next(), "value")))
	if rand.IntN(100) == 0 {
		tail.Remove()
	}
}

// The race detector needs real goroutines. Only the clock is fake.
func TestMembersRunConcurrentlyWithTheirUsers(t *testing.T) {
	cl := newCluster(t, seedOf(t), "abc", "abc")
	synctest.Test(t, func(t *testing.T) {
		var all []*process
		for _, b := range cl.brokers {
			all = append(all, &process{broker: b})
		}
		ctx, stopUsers := context.WithCancel(t.Context())
		var users sync.WaitGroup
		var acknowledged atomic.Uint64
		for _, p := range all {
			p.start(t, all)
			for range 2 {
				users.Go(func() {
					for ; ctx.Err() == nil; time.Sleep(shard.TickInterval / 2) {
						use(p.member.Load(), &acknowledged)
					}
				})
			}
		}
		for i := range 6 {
			time.Sleep(2 * time.Second)
			for _, p := range all {
				p.member.Load().Transfer("")
			}
			p := all[i%len(all)]
			p.stop()
			time.Sleep(time.Second)
			if i == 2 {
				p.disk = vfstest.New(1)
			}
			p.start(t, all)
		}
		time.Sleep(2 * time.Second)
		stopUsers()
		users.Wait()
		time.Sleep(5 * time.Second)

		last := geo.Offset(acknowledged.Load())
		for _, p := range all {
			p.Member = p.member.Load()
			if present, _ := p.contents(); last < 100 || !present.Covers(geo.Range{First: 1, Last: last}) {
				t.Errorf("broker %s has %v, and %d was acknowledged", p.name, present, last)
			}
		}
		for _, p := range all {
			p.stop()
		}
	})
}
