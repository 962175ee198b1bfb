package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"geomq/broker/server/wire"
	"geomq/broker/store/publish"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/entry"
)

const (
	producers = 3
	// window is the number of messages that a producer has in flight, and retryAfter its timeout.
	window     = 3
	retryAfter = 400 * time.Millisecond
	history    = 2
	// maxSkew limits the difference between two brokers' clocks.
	maxSkew = 500 * time.Millisecond
	// reservationStep is the number of offsets that are reserved at once.
	reservationStep = 700
)

var (
	// orders is an origin, keys is compacted, replica is written by a link, and temporary is removed and created again.
	orders    = geo.CommitLog{Log: "ORDERS", Origin: "here"}
	keys      = geo.CommitLog{Log: "KEYS", Origin: "here"}
	replica   = geo.CommitLog{Log: "ORDERS", Origin: "there"}
	temporary = geo.CommitLog{Log: "TEMPORARY", Origin: "there"}

	lasting = []geo.CommitLog{orders, keys, replica}
)

// message is a producer's message, which it sends until it is acknowledged.
type message struct {
	producer int
	part     geo.CommitLog
	id       string
	subject  string
	sentAt   time.Time
}

// workload is the state of the clients.
type workload struct {
	idle         bool
	dedupeWindow time.Duration
	inFlight     [producers][]*message
	// attempts has each publish. Its index is the reply subject, and begins the body.
	attempts []*message
	// unanswered counts the publishes that a leader has received, and that have had no reply.
	unanswered int
	reserved   map[geo.CommitLog]*reservation
}

// reservation survives all faults, as one does that other regions have granted.
type reservation struct{ ceiling geo.Offset }

func (r *reservation) Covers(last geo.Offset) bool {
	if last <= r.ceiling {
		return true
	}
	r.ceiling = last + reservationStep
	return false
}

func (w *world) initWorkload() {
	w.dedupeWindow = pick(w, []time.Duration{3 * time.Second, time.Hour})
	w.reserved = map[geo.CommitLog]*reservation{orders: {}, keys: {}, replica: {}}
	w.counts = map[int]bool{}
	w.parts = map[geo.CommitLog]*partModel{}
	for _, id := range lasting {
		w.parts[id] = newPartModel()
	}
}

func (w *world) configOf(id geo.CommitLog) shard.Config {
	switch id {
	case orders:
		return shard.Config{DedupeWindow: w.dedupeWindow}
	case keys:
		return shard.Config{DedupeWindow: w.dedupeWindow, History: history, Raw: true}
	}
	return shard.Config{Replica: true, Raw: true}
}

// lead does what a node does when its Writer changes: it creates the parts, and begins an epoch in those that are unclean.
func (b *broker) lead(writer *shard.Writer) {
	w := b.world
	b.writer = writer
	b.ingester = nil
	b.draining = false
	b.resumesAt = time.Time{}
	if writer == nil {
		return
	}
	w.note("leads", b.name)
	if b.disk.Crashed() { // during its start: it can neither read its parts nor commit anything
		b.connect()
		return
	}
	isUnclean := false
	for _, id := range lasting {
		info, exists := b.shard.Part(id)
		if exists && !info.Unclean {
			continue
		}
		isUnclean = isUnclean || exists
		damage := w.acceptLoss(b, id, exists)
		writer.Lock()
		if !exists {
			w.must(writer.Create(id, w.configOf(id), b.clock()))
		}
		tail := writer.Tail(id)
		tail.Delete(damage)
		tail.BeginEpoch(w.reserved[id].ceiling + 1)
		writer.Unlock()
	}
	// Its removal may have been lost, after a catch-up had already found its entries gone.
	if info, _ := b.shard.Part(temporary); info.Unclean {
		writer.Lock()
		writer.Tail(temporary).Remove()
		writer.Unlock()
	}
	if isUnclean {
		w.lossAfter = nothingLost
	}
	if b.shard.Applied().Index+1 >= w.highestIndex() { // otherwise it may be stale
		writer.Lock()
		w.checkLeader(b)
		writer.Unlock()
	}
	b.connect()
}

// connect gives the broker a new connection for publishes.
func (b *broker) connect() {
	b.ingester = publish.NewIngester(b.writer, b, publish.Config{PartLimit: 8 << 10, ShardLimit: 12 << 10})
	for _, id := range []geo.CommitLog{orders, keys} {
		b.ingester.SetPart(publish.Part{ID: id, Topics: geo.Topics{"s.>"}, MaxMessageSize: 1 << 20, Reservation: b.world.reserved[id]})
	}
}

func (b *broker) Notify() {}

// Send receives a reply to a producer.
func (b *broker) Send(r publish.Reply) {
	w := b.world
	w.unanswered--
	attempt, _ := strconv.Atoi(string(r.Subject))
	m := w.attempts[attempt]
	var ack struct {
		Error     json.RawMessage
		Seq       geo.Offset
		Duplicate bool
	}
	if len(r.Header) > 0 || json.Unmarshal(r.Body, &ack) != nil || ack.Error != nil {
		w.note("refused", b.name, m.id)
		return
	}
	w.events["acknowledged"]++
	if ack.Duplicate {
		w.note("duplicate", b.name, m.id, ack.Seq)
	}
	if last := w.open(b, m.part).Extent().Last; ack.Seq > last {
		w.failf("broker %s has acknowledged offset %d of %s, but has committed only %d", b.name, ack.Seq, m.part, last)
	}
	w.committed(m.part, ack.Seq, m.id)
	w.inFlight[m.producer] = slices.DeleteFunc(w.inFlight[m.producer], func(other *message) bool { return other == m })
}

// work lets the clients act.
func (w *world) work() {
	if w.idle {
		return
	}
	if w.chance(0.5) {
		w.produce(w.rng.IntN(producers))
	}
	if b := pick(w, w.brokers); b.shard != nil && w.chance(0.1) {
		w.readRecent(b, pick(w, lasting))
	}
	for _, b := range w.leaders() {
		if w.chance(0.1) {
			w.confirmedRead(b)
		}
		if w.chance(0.15) {
			b.writer.Lock()
			if b.writer.Err() == nil {
				pick(w, operations)(w, b.writer)
			}
			b.writer.Unlock()
		}
	}
}

func (w *world) produce(producer int) {
	for range window - len(w.inFlight[producer]) {
		m := &message{producer: producer, part: pick(w, []geo.CommitLog{orders, orders, keys}), subject: fmt.Sprint("s.", w.rng.IntN(6))}
		m.id = fmt.Sprint(producer, "-", len(w.attempts))
		w.inFlight[producer] = append(w.inFlight[producer], m)
		w.publish(m)
		if w.chance(0.05) { // a retry that overtakes the reply
			w.publish(m)
		}
	}
	for _, m := range w.inFlight[producer] {
		if w.now.Sub(m.sentAt) >= retryAfter {
			w.publish(m)
		}
	}
}

// publish sends a message to every broker that takes itself for the leader, as subscriptions would.
func (w *world) publish(m *message) {
	m.sentAt = w.now
	attempt := strconv.Itoa(len(w.attempts))
	w.attempts = append(w.attempts, m)
	msg := wire.Msg{
		Subject: []byte(m.subject), Reply: []byte(attempt), Body: fmt.Appendf(nil, "%s %*s", attempt, w.rng.IntN(60), ""),
		Header: []byte(entry.HeaderStart + entry.MessageID + ": " + m.id + "\r\n\r\n"),
	}
	for _, b := range w.leaders() {
		if w.now.Before(b.resumesAt) {
			continue
		}
		w.unanswered++
		b.ingester.Publish(m.part, &msg, b.clock())
	}
}

// operations are those of links, cursors and operators. They run under the Writer's lock.
var operations = []func(*world, *shard.Writer){replicate, replicate, restore, deleteSome, trim, saveCursors, saveCursors, churn}

// onCommit calls f if the Writer's records are committed.
func (w *world) onCommit(writer *shard.Writer, f func()) {
	writer.After(func(err error) {
		if err == nil {
			f()
		} else if !errors.Is(err, shard.ErrUnknown) {
			w.must(err)
		}
	})
}

// replicated returns the entry that another region has at an offset.
func replicated(offset geo.Offset) entry.Entry {
	return entry.Entry{Offset: offset, Time: int64(offset), Kept: 1, Subject: []byte("s.there"), Body: fmt.Append(nil, "there-", offset)}
}

func replicate(w *world, writer *shard.Writer) {
	tail := writer.Tail(replica)
	for range 1 + w.rng.IntN(5) {
		e := replicated(tail.Next() + geo.Offset(w.rng.IntN(2)))
		tail.Append(&e)
		w.reserved[replica].ceiling = max(w.reserved[replica].ceiling, e.Offset)
		w.onCommit(writer, func() { w.committed(replica, e.Offset, string(e.Body)) })
	}
}

// recent returns one of the last offsets of a part, or 0.
func (w *world) recent(tail *shard.Tail) geo.Offset {
	return tail.Next() - min(tail.Next(), geo.Offset(1+w.rng.IntN(40)))
}

func restore(w *world, writer *shard.Writer) {
	tail := writer.Tail(replica)
	e := replicated(w.recent(tail))
	if e.Offset > 0 && !w.parts[replica].mayBeGone(e.Offset) {
		tail.Restore([]entry.Entry{e})
		w.onCommit(writer, func() { w.committed(replica, e.Offset, string(e.Body)) })
	}
}

func deleteSome(w *world, writer *shard.Writer) {
	id := pick(w, lasting)
	tail := writer.Tail(id)
	first := max(w.recent(tail), 1)
	offsets := geo.Range{First: first, Last: min(first+geo.Offset(w.rng.IntN(3)), tail.Next()-1)}
	if offsets.Len() > 0 {
		tail.Delete(geo.Ranges{offsets})
		w.removing(writer, id, offsets)
	}
}

func trim(w *world, writer *shard.Writer) {
	id := pick(w, lasting)
	tail := writer.Tail(id)
	if kept := geo.Offset(30 + w.rng.IntN(200)); tail.Next() > kept+1 {
		tail.Trim(tail.Next() - kept)
		w.removing(writer, id, geo.Range{First: 1, Last: tail.Next() - kept - 1})
	}
}

// saveCursors counts in the metadata, and in the cursors' last record.
func saveCursors(w *world, writer *shard.Writer) {
	tail := writer.Tail(orders)
	count, _ := strconv.Atoi(tail.Metadata("count"))
	count++
	w.must(tail.SetMetadata(map[string]string{"count": strconv.Itoa(count)}))
	tail.SaveCursors([]byte(strconv.Itoa(count)), w.chance(0.3))
	// A paused leader may acknowledge a value after its successor has acknowledged later ones, or after a loss.
	before, acknowledged := w.count, w.counts
	w.onCommit(writer, func() {
		if count <= before || acknowledged[count] {
			w.failf("the counter has been set to %d after it was %d", count, w.count)
		}
		w.count = max(w.count, count)
		acknowledged[count] = true
	})
}

// churn gives each incarnation of a part its own entries at the same offsets.
func churn(w *world, writer *shard.Writer) {
	tail := writer.Tail(temporary)
	switch {
	case tail == nil:
		w.must(writer.Create(temporary, w.configOf(temporary), w.now))
	case w.chance(0.3):
		tail.Remove()
	default:
		e := replicated(tail.Next())
		e.Body = fmt.Append(nil, w.rng.Uint64())
		tail.Append(&e)
	}
}
