package simulation

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"geomq/broker/store/vfs"
)

const (
	capacity = 1 << 30
	// maxWounds is the number of faults per schedule that destroy data. It leaves one of three copies untouched.
	maxWounds = 2
)

// A fault strikes once, and ends by itself.
type fault func(*world)

// victim prefers the leader, whose faults matter most.
func (w *world) victim() *broker {
	if w.target != nil {
		return w.target
	}
	if leaders := w.leaders(); len(leaders) > 0 && w.chance(0.5) {
		return pick(w, leaders)
	}
	return pick(w, w.brokers)
}

func kill(w *world) {
	b := w.victim()
	w.note("kill", b.name)
	b.stop(false)
}

func powerCut(w *world) {
	b := w.victim()
	w.note("power cut", b.name)
	b.stop(true)
}

func blackout(w *world) {
	w.note("blackout")
	for _, b := range w.brokers {
		b.stop(true)
	}
}

// crash stops a broker at one of its next file operations, which may be those of a start.
func crash(w *world) {
	b := w.victim()
	if w.chance(0.3) {
		b.stop(w.chance(0.5))
	}
	w.note("crash", b.name)
	b.faulty = true
	b.disk.CrashAfter(1 + w.rng.IntN(80))
}

// crashAll has all brokers lose their power in the middle of their writes.
func crashAll(w *world) {
	w.note("crash of all")
	for _, b := range w.brokers {
		b.faulty = true
		b.disk.CrashAfter(1 + w.rng.IntN(10))
	}
}

func ioError(w *world) {
	b := w.victim()
	w.note("I/O error", b.name)
	b.faulty = true
	pick(w, []func(int){b.disk.FailSync, b.disk.FailSync, b.disk.FailWrite, b.disk.FailClose})(1 + w.rng.IntN(20))
}

func fullDisk(w *world) {
	b := w.victim()
	w.note("full disk", b.name)
	b.faulty = true
	b.disk.SetCapacity(capacity)
	free, _ := b.disk.Free()
	b.disk.SetCapacity(capacity - free + w.rng.Int64N(2*minFree))
	b.fullUntil = w.later(3 * time.Second)
}

func slowDisk(w *world) {
	b := w.victim()
	w.note("slow disk", b.name)
	b.slowUntil = w.later(5 * time.Second)
}

func pause(w *world) {
	b := w.victim()
	w.note("pause", b.name)
	b.pausedUntil = w.later(3 * time.Second)
}

// partition cuts a broker off from some others, in one direction or in both.
func partition(w *world) {
	b := w.victim()
	w.note("partition", b.name)
	until := w.later(4 * time.Second)
	isTotal := w.chance(0.6)
	for _, other := range w.brokers {
		for _, link := range [][2]*broker{{b, other}, {other, b}} {
			if isTotal || w.chance(0.5) {
				w.cut[link] = until
			}
		}
	}
}

// bareQuorum has a leader commit with one follower alone, which a fault then strikes. The others must elect a leader without the old
// one, so the last entries survive only if that follower has synced them, or gives up its ID.
func bareQuorum(w *world) {
	leaders := w.leaders()
	if len(leaders) == 0 || w.placement == nil {
		return
	}
	leader := leaders[0]
	follower := pick(w, slices.DeleteFunc(w.holders(), func(b *broker) bool { return b == leader }))
	w.note("bare quorum", leader.name, follower.name)
	until := w.now.Add(3 * time.Second)
	for _, b := range w.brokers {
		if b != follower {
			w.cut[[2]*broker{leader, b}] = until
		}
	}
	isCrash := w.chance(0.5)
	if isCrash {
		follower.faulty = true
		follower.disk.CrashAfter(1 + w.rng.IntN(6))
	}
	w.sequelAt = w.now.Add(3 * stepDuration)
	w.sequel = func() {
		w.cut[[2]*broker{leader, follower}] = until
		if !isCrash {
			w.target = follower
			pick(w, []fault{wipe, revert, corruptWAL})(w)
			w.target = nil
		}
	}
}

func lossyNetwork(w *world) {
	w.note("lossy network")
	w.lossyUntil = w.later(4 * time.Second)
}

// handOver stops a leader's publishes. It transfers its leadership once it has answered the earlier ones.
func handOver(w *world) {
	for _, b := range w.leaders() {
		if b.member != nil {
			w.note("handover", b.name)
			b.draining = true
			b.resumesAt = w.now.Add(time.Second)
		}
	}
}

// disconnect loses the connection on which a leader receives publishes, with its unsent replies.
func disconnect(w *world) {
	for _, b := range w.leaders() {
		w.note("disconnect", b.name)
		b.connect()
	}
}

// move changes the placement, which the brokers learn one by one.
func move(w *world) {
	if w.placement == nil {
		return
	}
	names := w.names()
	w.rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	w.placement = names[:3+w.rng.IntN(len(names)-2)]
	w.note("move", w.placement)
	for _, b := range w.brokers {
		b.learnsAt = w.later(time.Second)
	}
}

// wound returns a broker whose data a fault may destroy, or nil while the shard has not recovered from the previous one. The first
// one may strike during a founding, an election, a move or a catch-up.
func (w *world) wound(event string) *broker {
	if w.wounds == maxWounds || (w.wounds > 0 && w.unsettled(false) != "") {
		return nil
	}
	w.wounds++
	b := w.victim()
	if !b.hasDir {
		b = pick(w, w.holders())
	}
	w.note(event, b.name)
	return b
}

func (b *broker) wipe() {
	b.disk = b.world.newDisk(b.world.rng.Uint64())
	b.stop(false)
}

func wipe(w *world) {
	if b := w.wound("wipe"); b != nil {
		w.allowLossWithoutPeers()
		b.wipe()
	}
}

func (w *world) allowLossWithoutPeers() {
	if w.placement == nil {
		w.allowLoss(0)
	}
}

// revert copies the disks, or starts a broker from its copy.
func revert(w *world) {
	if w.placement == nil {
		return
	}
	if w.brokers[0].backup == nil {
		for _, b := range w.brokers {
			b.backup = b.disk.Clone()
			b.backup.SetCapacity(capacity)
		}
	} else if b := w.wound("revert"); b != nil {
		b.disk = b.backup.Clone()
		b.copied = true
		b.stop(true)
	}
}

// retire loses a broker for good, and removes it from the region.
func retire(w *world) {
	if len(w.names()) <= 3 {
		return
	}
	if b := w.wound("retire"); b != nil {
		b.wipe()
		b.lost = true
		move(w)
	}
}

// disaster wipes all copies but one, which may be behind. Sometimes it also wipes that one during the founding.
func disaster(w *world) {
	if w.hasLost && w.chance(0.2) {
		b := w.victim()
		w.note("wipe after a disaster", b.name)
		w.allowLoss(0)
		b.wipe()
		return
	}
	if w.wounds > 0 || w.placement == nil {
		return
	}
	survivor := pick(w, w.holders())
	if survivor.shard == nil {
		return
	}
	w.note("disaster", survivor.name)
	w.wounds = maxWounds
	w.allowLoss(survivor.shard.Applied().Index)
	w.allowReplacement(survivor.shard.Applied())
	for _, b := range w.brokers {
		if b != survivor {
			b.wipe()
		}
	}
}

// restoreAll starts every broker from a copy of its running disk. That loses nothing.
func restoreAll(w *world) {
	if w.placement == nil || w.wounds > 0 {
		return
	}
	w.note("restore of all")
	w.wounds = maxWounds
	w.mayBeUnclean = true
	for _, b := range w.brokers {
		b.stop(true)
		b.copied = true
	}
}

// corrupt overwrites some bytes of one of a broker's files.
func (w *world) corrupt(b *broker, matches func(name string) bool) {
	files := slices.DeleteFunc(b.disk.Files(), func(name string) bool { return !strings.HasPrefix(name, shardDir+"/") || !matches(name) })
	if len(files) == 0 {
		return
	}
	name := pick(w, files)
	data, _ := vfs.ReadFile(b.disk, name)
	data = bytes.TrimRight(data, "\x00")
	if len(data) == 0 {
		return
	}
	offset := w.rng.IntN(len(data))
	garbage := []byte{^data[offset] | 1}
	if w.chance(0.5) {
		garbage = bytes.Repeat([]byte{0xa5}, 512)
	}
	w.note("corrupt", b.name, name, offset, len(garbage))
	w.mayForgetIDs = w.mayForgetIDs || strings.Contains(name, ".ids/")
	b.disk.Corrupt(name, int64(offset), garbage)
}

func badSector(w *world) {
	if w.placement == nil { // nothing could repair it
		return
	}
	if b := w.wound("bad sector"); b != nil {
		w.corrupt(b, func(name string) bool { return strings.Contains(name, "/parts/") })
	}
}

func corruptWAL(w *world) {
	if b := w.wound("corrupt WAL"); b != nil {
		w.allowLossWithoutPeers()
		b.stop(false)
		w.corrupt(b, func(name string) bool { return strings.Contains(name, "/wal/") })
	}
}

func corruptManifest(w *world) {
	b := w.wound("corrupt manifest")
	if b == nil {
		return
	}
	b.stop(false)
	w.corrupt(b, func(name string) bool { return strings.HasSuffix(name, "/manifest") })
	if w.placement != nil && w.chance(0.5) {
		w.corrupt(b, func(name string) bool { return strings.HasSuffix(name, "/manifest.spare") })
	}
}

// heal ends all faults.
func (w *world) heal() {
	w.note("heal")
	w.sequel = nil
	clear(w.cut)
	w.lossyUntil = time.Time{}
	for _, b := range w.brokers {
		if b.disk.Crashed() {
			b.stop(true)
		}
		for _, cancel := range []func(int){b.disk.CrashAfter, b.disk.FailSync, b.disk.FailWrite, b.disk.FailClose} {
			cancel(0)
		}
		b.fullUntil = w.now
		b.pausedUntil = time.Time{}
		b.slowUntil = time.Time{}
	}
}
