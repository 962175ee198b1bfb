package simulation

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/consensus"
	"geomq/broker/store/publish"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs/vfstest"
)

const (
	stepDuration = 50 * time.Millisecond
	// roundsPerStep is the number of times that a message can be answered within a step.
	roundsPerStep = 3
	shardDir      = "shard"
	minFree       = 4 << 10
)

// violation is the value of the panic that ends a schedule.
type violation struct{ error }

// world is the state of one schedule.
type world struct {
	rng     *rand.Rand
	now     time.Time
	newDisk func(seed uint64) *vfstest.Disk
	trace   func(format string, args ...any) // or nil
	// events counts what has happened, and digest is a checksum of all messages.
	events map[string]int
	digest uint32

	brokers   []*broker
	placement []string // empty for a single broker
	tailBytes int

	inTransit []packet
	cut       map[[2]*broker]time.Time // until when
	// lossyUntil ends a period in which messages are lost, duplicated and delayed.
	lossyUntil time.Time

	workload
	model
	// wounds counts the faults that have destroyed data.
	wounds int
	// target, if it is set, is the victim of the next fault.
	target *broker
	// sequel, if it is set, is the second half of a fault, which strikes at sequelAt.
	sequel   func()
	sequelAt time.Time
}

type packet struct {
	from, to *broker
	data     []byte
	at       time.Time
}

type driver interface {
	shard.Driver
	Confirm(func(error))
	Close() error
}

// broker is one machine. Its shard is nil while its process is down, or has no member.
type broker struct {
	world *world
	name  string
	disk  *vfstest.Disk
	skew  time.Duration

	shard  *shard.Shard
	driver driver
	member *consensus.Member // nil for a single broker
	// placement is the one that the broker has learned, and learnsAt when it learns the current one.
	placement []string
	learnsAt  time.Time
	copied    bool
	hasDir    bool
	// backup is an older copy of the disk, or nil.
	backup *vfstest.Disk
	// lost is set once the broker has left the region for good.
	lost bool

	writer   *shard.Writer
	ingester *publish.Ingester
	// During a handover the broker receives no publishes, until it has another Writer or gives up at resumesAt.
	draining  bool
	resumesAt time.Time

	downUntil, pausedUntil, slowUntil, fullUntil time.Time
	nextTick                                     time.Time
	// faulty is set once the disk may fail. Until then, no error is expected.
	faulty bool
}

func newWorld(seed uint64, brokers int, newDisk func(uint64) *vfstest.Disk) *world {
	w := &world{
		rng: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1e9, 0), newDisk: newDisk,
		events: map[string]int{}, cut: map[[2]*broker]time.Time{},
	}
	w.tailBytes = 2 << (9 + w.rng.IntN(8))
	for i := range brokers {
		b := &broker{world: w, name: string(rune('a' + i)), disk: newDisk(w.rng.Uint64()), skew: w.duration(maxSkew)}
		w.brokers = append(w.brokers, b)
	}
	if brokers > 1 {
		w.placement = w.names()[:3]
	}
	w.lossAfter = nothingLost
	w.initWorkload()
	return w
}

func (w *world) failf(format string, args ...any) { panic(violation{fmt.Errorf(format, args...)}) }

func (w *world) must(err error) {
	if err != nil {
		panic(violation{err})
	}
}

// note counts an event, and traces it.
func (w *world) note(event string, details ...any) {
	w.events[event]++
	if w.trace != nil {
		w.trace("%s %s %v", w.now.Format("04:05.00"), event, details)
	}
}

func (w *world) chance(p float64) bool { return w.rng.Float64() < p }

func (w *world) duration(limit time.Duration) time.Duration {
	return time.Duration(w.rng.Int64N(int64(limit)))
}

func (w *world) later(limit time.Duration) time.Time { return w.now.Add(w.duration(limit)) }

func pick[T any](w *world, items []T) T { return items[w.rng.IntN(len(items))] }

// names returns the brokers of the region.
func (w *world) names() (names []string) {
	for _, b := range w.brokers {
		if !b.lost {
			names = append(names, b.name)
		}
	}
	return names
}

func (w *world) named(name string) *broker { return w.brokers[name[0]-'a'] }

// holders returns the brokers that should have a copy.
func (w *world) holders() []*broker {
	if w.placement == nil {
		return w.brokers
	}
	return slices.DeleteFunc(slices.Clone(w.brokers), func(b *broker) bool { return !slices.Contains(w.placement, b.name) })
}

// leaders returns the brokers that run and have a Writer. All but one are stale.
func (w *world) leaders() []*broker {
	return slices.DeleteFunc(slices.Clone(w.brokers), func(b *broker) bool { return b.writer == nil || w.now.Before(b.pausedUntil) })
}

func (w *world) step() {
	w.now = w.now.Add(stepDuration)
	if sequel := w.sequel; sequel != nil && !w.now.Before(w.sequelAt) {
		w.sequel = nil
		sequel()
	}
	for _, b := range w.brokers {
		b.beginStep()
	}
	for range roundsPerStep {
		w.work()
		for _, i := range w.rng.Perm(len(w.brokers)) {
			w.deliver(w.brokers[i])
			w.brokers[i].run()
		}
	}
}

func (w *world) send(from, to *broker, data []byte) {
	w.digest = crc32.Update(w.digest, crc32.IEEETable, data)
	isLossy := w.now.Before(w.lossyUntil)
	if w.now.Before(w.cut[[2]*broker{from, to}]) || (isLossy && w.chance(0.1)) {
		return
	}
	p := packet{from: from, to: to, data: data, at: w.now}
	if isLossy && w.chance(0.1) {
		w.inTransit = append(w.inTransit, p)
	}
	if isLossy && w.chance(0.2) {
		p.at = w.later(pick(w, []time.Duration{200 * time.Millisecond, 5 * time.Second}))
	}
	w.inTransit = append(w.inTransit, p)
}

func (w *world) deliver(b *broker) {
	if w.now.Before(b.pausedUntil) {
		return
	}
	var due []packet
	w.inTransit = slices.DeleteFunc(w.inTransit, func(p packet) bool {
		isDue := p.to == b && !w.now.Before(p.at)
		if isDue {
			due = append(due, p)
		}
		return isDue
	})
	for _, p := range due {
		switch {
		case b.member != nil:
			b.member.Receive(p.from.name, p.data)
		case !b.hasDir && !b.lost && !w.now.Before(b.downUntil):
			if reply := consensus.AnswerAbsent(p.data); reply != nil {
				w.send(b, p.from, reply)
			}
		}
	}
}

func (b *broker) clock() time.Time { return b.world.now.Add(b.skew) }

func (b *broker) beginStep() {
	w := b.world
	if !b.fullUntil.IsZero() && !w.now.Before(b.fullUntil) {
		b.fullUntil = time.Time{}
		b.disk.SetCapacity(capacity)
	}
	if b.lost || w.now.Before(b.pausedUntil) || w.now.Before(b.downUntil) {
		return
	}
	if !slices.Equal(b.placement, w.placement) && !w.now.Before(b.learnsAt) {
		b.placement = w.placement
		b.place()
	}
	if b.shard == nil && (w.placement == nil || b.hasDir || slices.Contains(b.placement, b.name)) {
		b.open()
	}
	if b.shard != nil && !w.now.Before(b.nextTick) {
		b.nextTick = w.now.Add(shard.TickInterval)
		if w.chance(0.02) { // a schedule is too short for an erasure to be due
			b.shard.Tick(b.clock().Add(-time.Hour))
		}
		b.driver.Tick(b.clock())
		if b.ingester != nil {
			_ = b.ingester.Tick(b.clock()) // run notices the end of the term
		}
	}
}

func (b *broker) place() {
	if b.member != nil {
		b.member.Place(consensus.Placement{Brokers: b.placement, Region: b.world.names()})
	}
}

// busyCPU is short for every other chunk.
type busyCPU struct{ short bool }

func (c *busyCPU) IsShort() bool {
	c.short = !c.short
	return c.short
}

func (c *busyCPU) IsSpare() bool { return !c.short }

func (b *broker) open() {
	w := b.world
	b.hasDir = true
	options := shard.Options{
		Dir: shardDir, CheckpointBytes: 8 << 10, MinFree: minFree, Log: slog.New(recorder{b}),
		Logs: commitlog.Options{FS: b.disk, Cache: commitlog.NewCache(16 << 10), CPU: new(busyCPU), ChunkBytes: 600, SegmentBytes: 2 << 10},
	}
	if w.placement == nil {
		solo, err := shard.OpenSolo(options)
		if err != nil {
			b.fail(err)
			return
		}
		b.shard, b.driver = solo.Shard, solo
		return
	}
	member, err := consensus.Open(consensus.Config{
		Shard: options, Broker: b.name, Copied: b.copied, TailBytes: w.tailBytes, CopyBytes: 1 << 10,
		Send: func(to string, data []byte) { w.send(b, w.named(to), data) },
	})
	if err != nil {
		b.fail(err)
		return
	}
	b.shard, b.driver, b.member = member.Shard, member, member
	b.copied = false
	b.place()
}

// run gives the loop and the worker a turn.
func (b *broker) run() {
	w := b.world
	if b.shard == nil || w.now.Before(b.pausedUntil) {
		return
	}
	before := b.shard.Applied()
	err := b.driver.Process()
	if err == nil && (b.shard.Applied() != before || b.writer != nil || w.chance(0.7)) {
		err = b.driver.Process()
	}
	if b.ingester != nil {
		b.ingester.Flush()
	}
	if b.draining && b.ingester != nil && b.ingester.Idle() {
		b.draining = false
		b.member.Transfer(pick(w, append(w.names(), "")))
	}
	if err == nil && !w.now.Before(b.slowUntil) && w.chance(0.5) {
		_, err = b.driver.Work()
	}
	if err != nil {
		b.fail(err)
		return
	}
	if writer := b.shard.Writer(); writer != b.writer {
		b.lead(writer)
	}
}

// fail does what a broker does with a shard that has ended.
func (b *broker) fail(err error) {
	w := b.world
	isRemoved := errors.Is(err, consensus.ErrRemoved)
	switch {
	case isRemoved:
		w.note("removed", b.name)
	case errors.Is(err, consensus.ErrSuperseded):
		w.note("superseded", b.name)
	case !b.faulty:
		w.failf("broker %s has failed without a fault: %w", b.name, err)
	default:
		w.note("failed", b.name, err)
		w.mayBeUnclean = w.mayBeUnclean || w.placement == nil // the failed write may be torn
	}
	if b.disk.Crashed() {
		b.stop(w.chance(0.5))
		return
	}
	if b.driver != nil {
		closeErr := b.driver.Close()
		b.hasDir = !isRemoved || closeErr != nil
	}
	b.forget()
	b.downUntil = w.later(300 * time.Millisecond)
}

// stop kills the process, or cuts the power.
func (b *broker) stop(power bool) {
	if power {
		b.disk.PowerCut()
	} else {
		b.disk.Kill()
	}
	b.forget()
	b.downUntil = b.world.later(1500 * time.Millisecond)
	b.pausedUntil = time.Time{}
	names, _ := b.disk.List(".")
	b.hasDir = slices.Contains(names, shardDir)
}

func (b *broker) forget() {
	b.shard, b.driver, b.member, b.writer, b.ingester = nil, nil, nil, nil, nil
}

// recorder counts what a broker logs.
type recorder struct{ b *broker }

func (r recorder) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || r.b.world.trace != nil
}
func (r recorder) WithAttrs([]slog.Attr) slog.Handler { return r }
func (r recorder) WithGroup(string) slog.Handler      { return r }

func (r recorder) Handle(_ context.Context, record slog.Record) error {
	details := []any{r.b.name}
	record.Attrs(func(a slog.Attr) bool {
		details = append(details, a)
		return true
	})
	r.b.world.note(record.Message, details...)
	return nil
}
