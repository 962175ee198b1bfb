package private

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
	"geomq/internal/testkit/natstest"
)

// syncedStream is a stream on a server that syncs every message.
type syncedStream struct {
	Stream
	server *server.Server
	js     jetstream.JetStream
	store  server.StreamStore
}

func newSyncedStream(t *testing.T, cfg jetstream.StreamConfig, groupCommit bool) (s syncedStream) {
	s.server, s.js = startServer(t, t.TempDir())
	cfg.Name, cfg.Subjects = stream, []string{"events.>"}
	_, err := s.js.UpdateStream(t.Context(), cfg)
	for i := 0; groupCommit && i < 2 && err == nil; i++ { // it is idempotent
		err = EnableGroupCommit(s.server, server.DEFAULT_GLOBAL_ACCOUNT, stream, nil)
	}
	if err == nil {
		s.Stream, err = StreamOf(s.server, server.DEFAULT_GLOBAL_ACCOUNT, stream)
	}
	if err == nil {
		s.store, err = s.Store()
	}
	if err != nil {
		t.Fatalf("%v: update groupcommit.go and inbound.go", err)
	}
	return s
}

// publishTogether queues all messages before the stream stores any. The replies arrive at the subscription.
func (s syncedStream) publishTogether(t *testing.T, messages []*nats.Msg) *nats.Subscription {
	t.Helper()
	var isolation *sync.RWMutex
	replies, err := s.js.Conn().SubscribeSync("reply.>")
	if err != nil || fieldPtr(s.at.Elem(), "isolateMu", &isolation) != nil {
		t.Fatal(err)
	}
	isolation.Lock()
	defer isolation.Unlock()
	for _, m := range messages {
		if err := s.js.Conn().PublishMsg(m); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.js.Conn().Flush(); err != nil {
		t.Fatal(err)
	}
	return replies
}

// randomMessages returns mostly ordinary messages, and some of each kind that the server rejects or treats specially.
func randomMessages(rng *rand.Rand, n int) (all []*nats.Msg) {
	for i := range n {
		m := &nats.Msg{Subject: fmt.Sprint("events.", rng.IntN(9)), Reply: fmt.Sprint("reply.", i), Header: nats.Header{}, Data: bytes.Repeat([]byte{byte(i)}, rng.IntN(30_000))}
		switch kind := rng.IntN(150); {
		case kind == 0:
			m.Data = make([]byte, 40_001)
		case kind == 1:
			m.Header.Set(server.JSExpectedLastSeq, "1")
		case kind == 2:
			m.Header.Set(server.JSExpectedStream, "OTHER")
		case kind == 3:
			m.Header.Set(server.JSBatchId, "atomic")
		case kind == 4:
			m.Reply = fmt.Sprintf("reply.batch%d.10.fail.1.2.$FI", i)
		case kind < 8:
			m.Header.Set(server.JSExpectedLastMsgId, strconv.Itoa(i-1))
		case kind < 14:
			m.Header.Set(server.JSMsgId, strconv.Itoa(i-rng.IntN(20)))
		case kind < 25:
			m.Header.Set(server.ClientInfoHdr, `{"acc":"shop"}`)
		case kind < 35:
			m.Header.Set(server.JSExpectedStream, stream)
		case kind < 45:
			m.Header.Set("Colour", "blue")
		case kind < 110:
			m.Header.Set(server.JSMsgId, strconv.Itoa(i))
		}
		all = append(all, m)
	}
	return append(all, &nats.Msg{Subject: "events.last", Reply: "reply.last"})
}

// If this fails after an upgrade of nats-server, the server treats ordinary messages differently than groupcommit.go.
func TestGroupCommitMatchesServer(t *testing.T) {
	messages := randomMessages(rand.New(rand.NewPCG(testkit.Seed(t), 0)), 800) // more than one block
	for name, cfg := range map[string]jetstream.StreamConfig{
		"unlimited": {},
		"retention": {MaxMsgs: 300, MaxBytes: 4 << 20},
		"transform": {SubjectTransform: &jetstream.SubjectTransformConfig{Source: "events.1", Destination: "moved.1"}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg.MaxMsgSize, cfg.AllowBatchPublish = 40_000, true
			grouped, single := newSyncedStream(t, cfg, true), newSyncedStream(t, cfg, false)
			got, want := grouped.publishTogether(t, messages), single.publishTogether(t, messages)
			for subject := ""; subject != "reply.last"; {
				a, errA := got.NextMsg(time.Minute)
				b, errB := want.NextMsg(time.Minute)
				if errA != nil || errB != nil {
					t.Fatal(errA, errB)
				}
				if subject = a.Subject; subject != b.Subject || !bytes.Equal(a.Data, b.Data) {
					t.Fatalf("got %s %s, want %s %s", a.Subject, a.Data, b.Subject, b.Data)
				}
			}
			state := single.store.State()
			commits := 0
			var previous int64
			used, err := StoreUsed(grouped.server, server.DEFAULT_GLOBAL_ACCOUNT)
			if got := grouped.store.State(); err != nil || got.Msgs != state.Msgs || got.Bytes != state.Bytes || used != state.Bytes {
				t.Fatalf("state %+v with %d bytes accounted (%v), want %+v", got, used, err, state)
			}
			for offset := state.FirstSeq; offset <= state.LastSeq; offset++ {
				a, errA := grouped.store.LoadMsg(offset, nil)
				b, errB := single.store.LoadMsg(offset, nil)
				if errA != nil || errB != nil {
					t.Fatal(errA, errB)
				}
				got, want := AsMessage(a), AsMessage(b)
				if got.Subject != want.Subject || !bytes.Equal(got.Header, want.Header) || !bytes.Equal(got.Body, want.Body) {
					t.Fatalf("offset %d is %s %q, want %s %q", offset, got.Subject, got.Header, want.Subject, want.Header)
				}
				if got.Time == previous {
					t.Fatalf("offset %d has the timestamp of its predecessor", offset)
				}
				if got.Time != previous+1 { // the timestamps in a batch are consecutive
					commits++
				}
				previous = got.Time
			}
			if commits > int(state.Msgs)/3 {
				t.Errorf("%d messages took %d writes", state.Msgs, commits)
			}
		})
	}
}

func TestGroupCommitKeepsToTheRateOfReservedOffsets(t *testing.T) {
	const count = 60_000
	s := newSyncedStream(t, jetstream.StreamConfig{}, true)
	policy, err := PolicyOf(s.store)
	if err != nil {
		t.Fatal(err)
	}
	policy.Relax()
	queue, err := inboundQueueOf(s.Stream)
	if err != nil {
		t.Fatal(err)
	}
	queue.mu.Lock()
	for range count {
		*queue.messages = append(*queue.messages, &inbound{Subject: "events.a"})
	}
	queue.mu.Unlock()

	began := time.Now()
	*queue.ready <- struct{}{}
	ack, err := s.js.Publish(t.Context(), "events.a", nil)
	if err != nil || ack.Sequence != count+1 {
		t.Fatalf("the next message got %+v, %v", ack, err)
	}
	least := (count-maxCommit)*time.Second/maxRate - maxBurst
	if took := time.Since(began); took < least {
		t.Errorf("%d messages were stored in %s, want at least %s", count, took, least)
	}
}

func TestGroupCommitExposesNothingAfterFailedFsync(t *testing.T) {
	s := newSyncedStream(t, jetstream.StreamConfig{MaxMsgs: 5}, true)
	if _, err := s.js.Publish(t.Context(), "events.a", nil); err != nil {
		t.Fatal(err)
	}
	output, err := s.js.Conn().SubscribeSync("output")
	if err == nil {
		_, err = s.js.CreatePushConsumer(t.Context(), stream, jetstream.ConsumerConfig{DeliverSubject: "output", DeliverPolicy: jetstream.DeliverNewPolicy})
	}
	if err != nil {
		t.Fatal(err)
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0) // it accepts writes, but not fsync
	if err != nil || null.Sync() == nil {
		t.Skip("no file on which fsync fails: ", err)
	}
	block := field(reflect.ValueOf(s.store).Elem(), "lmb")
	lockOf(block).Lock()
	field(block.Elem(), "mfd").Set(reflect.ValueOf(null))
	lockOf(block).Unlock()

	queue, err := inboundQueueOf(s.Stream)
	if err != nil {
		t.Fatal(err)
	}
	queue.mu.Lock() // one batch, followed by a message that is rejected without a write
	for i := range 50 {
		*queue.messages = append(*queue.messages, &inbound{Subject: "events.a", Reply: "output", Header: fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", i%40)})
	}
	*queue.messages = append(*queue.messages, &inbound{Subject: "events.a", Reply: "output", Header: []byte("NATS/1.0\r\nNats-Expected-Last-Sequence: 99\r\n\r\n")})
	queue.mu.Unlock()
	*queue.ready <- struct{}{}
	if m, err := output.NextMsg(time.Minute); err != nil || !bytes.Contains(m.Data, []byte(`wrong last sequence: 1"`)) {
		t.Errorf("I1: the first message after the failed fsync is %+v, %v", m, err)
	}
	if state := s.store.State(); state.FirstSeq != 1 || state.LastSeq != 1 || s.store.FlushAllPending() == nil {
		t.Errorf("the store has %d to %d, and the error %v", state.FirstSeq, state.LastSeq, s.store.FlushAllPending())
	}
}

// If this fails, logs are read through consumers. Update hook.go.
func TestCopyNotifiesOfWritesAndShutdown(t *testing.T) {
	s := newSyncedStream(t, jetstream.StreamConfig{}, false)
	local, err := s.Copy()
	if err != nil {
		t.Fatal(err)
	}
	closed := func(c <-chan struct{}) bool {
		select {
		case <-c:
			return true
		default:
			return false
		}
	}
	for range 2 {
		written := local.Written()
		early := closed(written) || closed(local.Stopped)
		if _, err := s.js.Publish(t.Context(), "events.a", nil); err != nil || early || !closed(written) {
			t.Fatalf("notified before the write: %t, after it: %t, %v", early, closed(written), err)
		}
	}
	if natstest.Stop(s.server); !closed(local.Stopped) {
		t.Error("no notification of the shutdown")
	}
}

func TestDiscardQueuedDoesNotWaitForTheStream(t *testing.T) {
	for _, groupCommit := range []bool{false, true} {
		s := newSyncedStream(t, jetstream.StreamConfig{}, groupCommit)
		queue, err := inboundQueueOf(s.Stream)
		if err != nil {
			t.Fatal(err)
		}
		var isolation *sync.RWMutex
		if err := fieldPtr(s.at.Elem(), "isolateMu", &isolation); err != nil {
			t.Fatal(err)
		}
		publish := func(n int) {
			for range n {
				if err := s.js.Conn().Publish("events.a", nil); err != nil {
					t.Fatal(err)
				}
			}
			if err := s.js.Conn().Flush(); err != nil {
				t.Fatal(err)
			}
		}
		queued := func() int {
			queue.mu.Lock()
			defer queue.mu.Unlock()
			return len(*queue.messages)
		}

		// The stream's goroutine takes the first message and blocks, as it would on a stalled disk.
		isolation.Lock()
		publish(1)
		for queued() > 0 {
			time.Sleep(time.Millisecond)
		}
		publish(100)
		lockOf(s.at).Lock()
		err = DiscardQueued(s.server, server.DEFAULT_GLOBAL_ACCOUNT, stream)
		lockOf(s.at).Unlock()
		isolation.Unlock()
		if err != nil {
			t.Fatal(err)
		}
		ack, err := s.js.Publish(t.Context(), "events.a", nil)
		if err != nil || ack.Sequence != 2 {
			t.Errorf("group commit %t: the next message got %+v, %v; want sequence 2", groupCommit, ack, err)
		}
	}
}
