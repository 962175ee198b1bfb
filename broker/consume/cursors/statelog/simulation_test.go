package statelog

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"geomq/broker/consume/cursors/machine"
	"geomq/geo"
	"geomq/internal/testkit"
)

var errTimeout = errors.New("timeout")

// memoryStream is a Stream that delays and loses requests and replies, if it has a source of randomness.
type memoryStream struct {
	mu      sync.Mutex
	random  *rand.Rand
	records []Record
	last    uint64
	late    sync.WaitGroup
}

func (s *memoryStream) intN(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.random == nil {
		return 0
	}
	return s.random.IntN(n)
}

func (s *memoryStream) delay(most time.Duration) { time.Sleep(time.Duration(s.intN(int(most)))) }

func (s *memoryStream) Append(_ context.Context, after uint64, data []byte) (uint64, error) {
	s.delay(time.Millisecond)
	defer s.delay(time.Millisecond)
	switch s.intN(30) {
	case 1: // the request is lost
	case 2: // the reply is lost
		_, _ = s.store(after, data)
	case 3: // the request arrives after its timeout
		s.late.Go(func() {
			s.delay(50 * time.Millisecond)
			_, _ = s.store(after, data)
		})
	default:
		return s.store(after, data)
	}
	return 0, errTimeout
}

func (s *memoryStream) store(after uint64, data []byte) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if after != s.last {
		return 0, ErrConflict
	}
	s.last += 3 // other parts share the stream
	s.records = append(s.records, Record{s.last, data})
	return s.last, nil
}

func (s *memoryStream) find(matches func(Record) bool) (Record, error) {
	s.delay(100 * time.Microsecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := slices.IndexFunc(s.records, matches); at >= 0 {
		return s.records[at], nil
	}
	return Record{}, nil
}

func (s *memoryStream) Last(context.Context) (Record, error) {
	return s.find(func(r Record) bool { return r.Sequence == s.last })
}

func (s *memoryStream) Next(_ context.Context, after uint64) (Record, error) {
	return s.find(func(r Record) bool { return r.Sequence > after })
}

func (s *memoryStream) trim(before uint64) {
	s.delay(50 * time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records = slices.DeleteFunc(s.records, func(r Record) bool { return r.Sequence < before })
}

func (s *memoryStream) config() Config {
	return Config{Stream: s, MaxRecord: headerSize + 40, Report: func(error) {}}
}

const maxDeliver = 3

// history is what the members of a group have seen from all leaders.
type history struct {
	mu        sync.Mutex
	sent      map[[2]uint64]bool // offsets with their delivery counts
	acked     map[geo.Offset]bool
	confirmed []geo.Offset
}

// lead serves one cursor until it is fenced, or is killed by the end of ctx.
func (h *history) lead(ctx context.Context, t *testing.T, s *memoryStream) {
	h.mu.Lock()
	confirmed := h.confirmed
	h.mu.Unlock()
	log, batches, err := Open(ctx, s.config())
	if err != nil {
		return
	}
	cursors := map[string]*machine.Cursor{"billing": machine.New(machine.Settings{AckWait: 20 * time.Millisecond, MaxDeliver: maxDeliver, MaxAckPending: 4})}
	for _, batch := range batches {
		if err := machine.Apply(cursors, batch); err != nil {
			t.Error(err)
			return
		}
	}
	c := cursors["billing"]
	for ctx.Err() == nil {
		acked, delivered := h.step(c, s)
		isSnapshot := log.NeedsSnapshot() || s.intN(10) == 0
		batch := c.AppendChanges(nil, "billing")
		if isSnapshot {
			batch = c.AppendState(nil, "billing")
		}
		if log.Write(ctx, batch, isSnapshot) != nil {
			return
		}
		before := log.Obsolete()
		s.late.Go(func() { s.trim(before) })
		h.check(t, c, confirmed, acked, delivered)
	}
}

// step acknowledges and delivers at most one message each. Members never acknowledge every fifth, which becomes a dead letter.
func (h *history) step(c *machine.Cursor, s *memoryStream) (acked, delivered geo.Offset) {
	now := time.Now().UnixNano()
	c.Expire(now)
	if pending := c.Snapshot().Pending; len(pending) > 0 {
		offset := pending[s.intN(len(pending))].Offset
		h.mu.Lock()
		lease := c.Leases()[offset]
		received := h.sent[[2]uint64{uint64(offset), lease.Deliveries}]
		if (received && offset%5 != 0) || lease.State == machine.Exhausted {
			acked = offset
			h.acked[offset] = true
			c.Ack(offset)
		}
		h.mu.Unlock()
	}
	delivered, due := c.NextDue()
	if !due && c.Admits(c.Last()+1) {
		delivered = c.Last() + 1
	}
	if delivered > 0 {
		c.Deliver(delivered, now)
	}
	return acked, delivered
}

// check records a committed step. earlier are the acknowledgements that were confirmed before this leader began.
func (h *history) check(t *testing.T, c *machine.Cursor, earlier []geo.Offset, acked, delivered geo.Offset) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if acked > 0 {
		h.confirmed = append(h.confirmed, acked)
	}
	if delivered > 0 {
		key := [2]uint64{uint64(delivered), c.Leases()[delivered].Deliveries}
		if h.sent[key] || key[1] > maxDeliver || slices.Contains(earlier, delivered) {
			t.Errorf("delivery %d of offset %d repeats a count, exceeds the limit, or follows a confirmation", key[1], delivered)
		}
		h.sent[key] = true
	}
	for offset := geo.Offset(1); offset <= c.Last(); offset++ {
		if _, leased := c.Leases()[offset]; !leased && !h.acked[offset] {
			t.Errorf("offset %d was skipped", offset)
		}
	}
}

// Three brokers take over at random times, each without knowing of the others.
func TestOverlappingLeadersKeepDeliveriesAndAcknowledgements(t *testing.T) {
	seed := testkit.Seed(t)
	for run := uint64(0); run < 30 && !t.Failed(); run++ {
		synctest.Test(t, func(t *testing.T) {
			s := &memoryStream{random: rand.New(rand.NewPCG(seed, run))}
			h := &history{sent: map[[2]uint64]bool{}, acked: map[geo.Offset]bool{}}
			var brokers sync.WaitGroup
			for range 3 {
				brokers.Go(func() {
					for range 20 {
						s.delay(60 * time.Millisecond)
						ctx, kill := context.WithTimeout(t.Context(), time.Duration(s.intN(int(100*time.Millisecond))))
						h.lead(ctx, t, s)
						kill()
					}
				})
			}
			brokers.Wait()
			s.late.Wait()
			if len(h.confirmed) < 20 {
				t.Errorf("run %d has confirmed only %d messages", run, len(h.confirmed))
			}
		})
	}
}

func TestMissingRecordYieldsAnEarlierState(t *testing.T) {
	s := &memoryStream{}
	log, _, err := Open(t.Context(), s.config())
	var written [][]byte
	for i := range byte(3) { // each has two records
		written = append(written, slices.Repeat([]byte{i}, 50))
		err = errors.Join(err, log.Write(t.Context(), written[i], i == 0))
	}
	if err != nil {
		t.Fatal(err)
	}
	for lost := range s.records {
		damaged := &memoryStream{records: slices.Delete(slices.Clone(s.records), lost, lost+1)}
		damaged.last = damaged.records[len(damaged.records)-1].Sequence
		_, got, err := Open(t.Context(), damaged.config())
		if err != nil || !slices.EqualFunc(got, written[:lost/2], slices.Equal) {
			t.Errorf("without record %d, the batches are %v: %v", lost, got, err)
		}
	}
}
