package checkpoint

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/internal/sys"
)

// Previous describes how the last run in the directory ended, according to its marker.
type Previous struct {
	// Missing indicates that the marker is missing or corrupt: the directory is new or comes from elsewhere.
	Missing bool
	// Clean indicates a clean shutdown, with everything on disk.
	Clean bool
	// SameBoot indicates that the host has not rebooted since.
	SameBoot bool
	// SameMount indicates that the file system has also stayed mounted, so it still has that run's page cache.
	SameMount bool
	// SyncFailed indicates that the disk failed to store some of that run's writes.
	SyncFailed bool
	// Restored indicates that the directory is a copy, from a backup or another machine.
	Restored bool
}

// MayHaveLostWrites reports whether the last writes of that run may be missing or incomplete.
func (p Previous) MayHaveLostWrites() bool { return p.uncleanReason() != "" }

// Killed reports whether only the process of that run died, so that the files are as it wrote them.
func (p Previous) Killed() bool { return !p.Clean && !p.MayHaveLostWrites() }

// uncleanReason returns the reason why the last writes may be missing, or "".
func (p Previous) uncleanReason() string {
	switch {
	case p.Missing:
		return "the data directory has no shutdown marker from an earlier run"
	case p.Restored:
		return "the data directory is a copy, restored or moved here"
	case p.SyncFailed:
		return "the disk failed to sync written data"
	case p.Clean || p.SameMount:
		return ""
	case p.SameBoot:
		return "the node did not shut down cleanly, and its volume may have been mounted again since"
	}
	return "the host rebooted without a clean shutdown of the node, as after a power cut"
}

// Marker is the shutdown marker of a data directory.
type Marker struct {
	dir      string
	hostOf   func(dir string) host
	previous Previous
	// previousAt is when the previous run last wrote the marker: a copy is no older. If the marker has no time, it is
	// the time of this start, so that moving an old directory does not cause the largest gap.
	previousAt time.Time
	// syncFailed is added to every write, because the first ones after such a failure tend to fail too.
	syncFailed atomic.Bool

	writing sync.Mutex // held while the file is written; locked before mu

	mu   sync.Mutex // guards the fields below
	now  record
	next *changes // the next batch to write, or nil
}

// changes is a batch of updates that arrived while the file was being written.
type changes struct {
	alter   []func(*record)
	written bool // guarded by Marker.writing, like err
	err     error
}

// record is the content of the marker file.
type record struct {
	Boot       string    `json:"boot"`
	Mount      string    `json:"mount,omitempty"`
	Volume     string    `json:"volume,omitempty"`
	SyncFailed bool      `json:"sync_failed,omitempty"`
	Identity   identity  `json:"identity"`
	Clean      bool      `json:"clean"`
	At         time.Time `json:"at,omitzero"`
	// Settled lists the logs that have been opened since the last unclean start. UncleanReason is the reason why the others are
	// unclean, and UncleanLogs has reasons for individual logs.
	Settled       map[string]bool   `json:"settled"`
	UncleanReason string            `json:"doubt"`
	UncleanLogs   map[string]string `json:"doubted"`
	// Unverified lists the logs that have not been opened since the volume was mounted again, with the time of the marker that was
	// found then. The volume may be a snapshot of that time or later.
	Unverified map[string]time.Time `json:"unverified,omitempty"`
	// Owner is the region to which the directory belongs.
	Owner string `json:"owner,omitempty"`
	// New indicates that the directory started empty, and Whole that it has since caught up with the other regions.
	New   bool `json:"new,omitempty"`
	Whole bool `json:"whole,omitempty"`
	// Remounted is like a time in Unverified, for the logs that the directory does not have. It is reset once the region has caught up.
	Remounted time.Time `json:"remounted,omitzero"`
	// NeedsRejoin indicates that the directory may be missing state that the node had committed with its cluster.
	NeedsRejoin bool `json:"strange,omitempty"`
	// Copied indicates that NeedsRejoin is set because the directory is a copy.
	Copied bool `json:"copied,omitempty"`
}

func decodeRecord(body []byte) (record, error) {
	var r record
	if err := json.Unmarshal(body, &r); err != nil {
		return record{}, fmt.Errorf("%w: %w", sys.ErrCorrupt, err)
	}
	return r, nil
}

func (r record) clone() record {
	r.Settled, r.UncleanLogs = maps.Clone(r.Settled), maps.Clone(r.UncleanLogs)
	r.Unverified = maps.Clone(r.Unverified)
	if r.Unverified == nil {
		r.Unverified = map[string]time.Time{}
	}
	if r.Settled == nil {
		r.Settled = map[string]bool{}
	}
	if r.UncleanLogs == nil {
		r.UncleanLogs = map[string]string{}
	}
	return r
}

// streams returns the logs that r mentions.
func (r record) streams() []string {
	settled := slices.Collect(maps.Keys(r.Settled))
	return slices.AppendSeq(settled, maps.Keys(r.UncleanLogs))
}

// compare describes the run that wrote r, given the directory's current host and identity.
func (r record) compare(now host, id identity) Previous {
	p := Previous{Clean: r.Clean, SyncFailed: r.SyncFailed}
	p.SameBoot = now.boot != "" && now.boot == r.Boot
	p.SameMount = p.SameBoot && now.mount != "" && now.mount == r.Mount
	switch {
	case r.Identity.copied(id):
		p.Restored = true
	case p.SameMount:
		// A volume may be extended or migrated while it is mounted, but not replaced.
	case now.volume != "" && r.Volume != "":
		p.Restored = now.volume != r.Volume
	case p.SameBoot:
		// Without IDs, a reattached volume cannot be told from its snapshot. Assuming a snapshot reuses no offset.
		p.Restored = id.Device != r.Identity.Device
	}
	return p
}

// Open reads the marker in dir, creating the directory if necessary. It changes nothing that affects a later Open. If
// it fails, no node should run in the directory.
func Open(dir string) (*Marker, error) { return openOn(dir, hostOf) }

func openOn(dir string, hostOf func(dir string) host) (*Marker, error) {
	m := &Marker{dir: dir, hostOf: hostOf}
	if err := m.open(); err != nil {
		return nil, fmt.Errorf("shutdown marker of data directory %s: %w", dir, err)
	}
	return m, nil
}

func (m *Marker) open() error {
	if err := os.MkdirAll(m.dir, 0o700); err != nil {
		return err
	}
	prev, err := m.read()
	if err != nil {
		return err
	}
	id, err := identify(filepath.Join(m.dir, "identity"))
	if err != nil {
		return err
	}
	host := m.hostOf(m.dir)
	if !m.previous.Missing {
		m.previous = prev.compare(host, id)
		m.previous.Restored = m.previous.Restored || wasCopied(m.path())
	}
	m.previousAt = cmp.Or(prev.At, time.Now().UTC())
	m.now = prev.clone()
	m.now.Boot = host.boot
	m.now.Mount = host.mount
	m.now.Volume = host.volume
	m.now.SyncFailed = false
	m.now.Identity = id
	m.now.Clean = false
	catchingUp := prev.New && !prev.Whole
	m.now.New = m.previous.Missing || catchingUp
	if !m.now.New {
		m.now.Whole = false
	}
	if m.previous.Restored || !m.previous.SameMount {
		m.now.Remounted = cmp.Or(prev.Remounted, m.previousAt)
		for _, stream := range prev.streams() {
			m.now.Unverified[stream] = cmp.Or(prev.Unverified[stream], m.previousAt)
		}
	}
	if uncleanReason := m.previous.uncleanReason(); uncleanReason != "" {
		m.now.NeedsRejoin = true
		m.now.Copied = m.now.Copied || m.previous.Restored
		m.now.UncleanReason, m.now.Settled = uncleanReason, map[string]bool{}
		// A handover implies that the disk has lost nothing, which no longer holds.
		maps.DeleteFunc(m.now.UncleanLogs, func(_, reason string) bool { return CauseOf(reason) == HandedOver })
	}
	return nil
}

// read returns the record of the last run. A corrupt file is treated as missing; an I/O error is returned.
func (m *Marker) read() (record, error) {
	body, err := Load(m.path())
	if err == nil {
		var prev record
		if prev, err = decodeRecord(body); err == nil {
			return prev, nil
		}
	}
	m.previous.Missing = sys.IsMissingOrCorrupt(err)
	if m.previous.Missing {
		return record{}, nil
	}
	return record{}, err
}

func (m *Marker) path() string { return filepath.Join(m.dir, "running") }

// Previous returns how the last run in the directory ended.
func (m *Marker) Previous() Previous { return m.previous }

// TailSafe reports whether a log's tail is certain to hold everything acknowledged. If not, it also returns a
// human-readable reason.
func (m *Marker) TailSafe(stream string) (bool, string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.now.UncleanLogs[stream] != "":
		return false, m.now.UncleanLogs[stream]
	case m.now.Settled[stream]:
		return true, ""
	case m.now.UncleanReason != "":
		return false, m.now.UncleanReason
	}
	return false, "it was never open in this data directory"
}

// Unclean reports whether the log may have lost its tail since it was last settled. Unlike TailSafe, it does not
// suspect a log that was never open here.
func (m *Marker) Unclean(stream string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.now.UncleanLogs[stream] != "" {
		return true
	}
	return m.now.UncleanReason != "" && !m.now.Settled[stream]
}

// Unverified returns Facts.Unverified for a log. Settle resets it.
func (m *Marker) Unverified(stream string) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now.Unverified[stream]
}

// MarkedUnclean reports whether MarkUnclean was called for a log since its last Settle.
func (m *Marker) MarkedUnclean(stream string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now.UncleanLogs[stream] != ""
}

// MarkRunning records that a node runs in the directory. It is called before the broker opens anything. If it fails,
// the node must not start, because a crash would look like a clean shutdown.
func (m *Marker) MarkRunning() error { return m.change(func(r *record) { r.Clean = false }) }

// refreshInterval is the age at which Refresh writes the marker again.
const refreshInterval = 30 * time.Second

// Refresh keeps the marker's time current until ctx is cancelled, so that the gap after a power failure depends on the downtime and
// not on the uptime. Only a node whose logs cannot lag behind another node's may call it. It must return before MarkClean.
func (m *Marker) Refresh(ctx context.Context) {
	for sys.Sleep(ctx, refreshInterval) {
		_ = m.MarkRunning() // an older time only widens the gap
	}
}

// MarkClean records a clean shutdown: the broker is closed and all its files are on disk (see FsyncTree). If it fails,
// the next start assumes a crash.
func (m *Marker) MarkClean() error {
	volume := m.hostOf(m.dir).volume // it may have been extended since the start
	return m.change(func(r *record) {
		r.Clean = true
		r.Volume = volume
	})
}

// MarkSyncFailed makes the next start recover as after a power cut, even if MarkClean is called.
func (m *Marker) MarkSyncFailed() error {
	m.syncFailed.Store(true)
	return m.MarkRunning()
}

// Claim records the directory's owner. The error wraps ErrOwner if it has a different one. No node may then run there,
// because it would treat the other region's logs as its own.
func (m *Marker) Claim(owner string) error {
	m.mu.Lock()
	before := m.now.Owner
	m.mu.Unlock()
	switch before {
	case owner:
		return nil
	case "":
		return m.change(func(r *record) { r.Owner = owner })
	}
	return fmt.Errorf("%w: %s is the data directory of region %s, not of %s", ErrOwner, m.dir, before, owner)
}

// New reports whether the directory started empty, in this run or in an earlier one that did not catch up. whole
// reports whether it has caught up with the other regions.
func (m *Marker) New() (is, whole bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now.New, m.now.Whole
}

// NeedsRejoin reports whether the directory may be missing state that the node had committed with its cluster, and
// MarkRejoined has not been called since.
func (m *Marker) NeedsRejoin() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now.NeedsRejoin
}

// Copied reports whether the directory has been found to be a copy, and neither MarkNotCopied nor MarkRejoined has been called since.
func (m *Marker) Copied() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now.Copied
}

// MarkNotCopied records that the broker's members of shards have given up the IDs that they had in the copy.
func (m *Marker) MarkNotCopied() error {
	if !m.Copied() {
		return nil
	}
	return m.change(func(r *record) { r.Copied = false })
}

// MarkRejoined records that the node has learned the cluster's state, and the cluster what the node may be missing.
func (m *Marker) MarkRejoined() error {
	if !m.NeedsRejoin() {
		return nil
	}
	return m.change(func(r *record) {
		r.NeedsRejoin = false
		r.Copied = false
	})
}

// Remounted returns the time after which the region may have opened logs that this directory lacks, because it may be a snapshot.
// It is zero if the volume has stayed mounted since MarkCaughtUp.
func (m *Marker) Remounted() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now.Remounted
}

// MarkCaughtUp records that all logs of the region are open, and its replicas have caught up with the other regions.
func (m *Marker) MarkCaughtUp() error {
	if is, whole := m.New(); is == whole && m.Remounted().IsZero() {
		return nil
	}
	return m.change(func(r *record) {
		r.Whole = r.New
		r.Remounted = time.Time{}
	})
}

// Settle records that logs have been recovered: whatever they may have lost was fetched back or skipped. It is called
// before producers are admitted. For a replica, it records that no entry in its middle is missing.
func (m *Marker) Settle(streams ...string) error {
	if m.settled(streams) {
		return nil
	}
	return m.change(func(r *record) {
		for _, stream := range streams {
			r.Settled[stream] = true
			delete(r.UncleanLogs, stream)
			delete(r.Unverified, stream)
		}
	})
}

// settled reports whether Settle would change nothing.
func (m *Marker) settled(streams []string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range streams {
		if !m.now.Settled[s] || m.now.UncleanLogs[s] != "" || !m.now.Unverified[s].IsZero() {
			return false
		}
	}
	return m.next == nil
}

// MarkUnclean records a reason why a log may have lost its tail after all. It is called before any repair starts, and
// Settle clears it.
func (m *Marker) MarkUnclean(stream, why string) error {
	return m.MarkAllUnclean([]string{stream}, why)
}

// MarkAllUnclean is like MarkUnclean for several logs.
func (m *Marker) MarkAllUnclean(streams []string, why string) error {
	return m.change(func(r *record) {
		for _, stream := range streams {
			delete(r.Settled, stream)
			r.UncleanLogs[stream] = why
		}
	})
}

// change writes the modified record, and keeps the old one if that fails. Concurrent calls are batched into one write.
func (m *Marker) change(alter func(*record)) error {
	m.mu.Lock()
	if m.next == nil {
		m.next = new(changes)
	}
	mine := m.next
	mine.alter = append(mine.alter, alter)
	m.mu.Unlock()
	m.writing.Lock()
	defer m.writing.Unlock()
	if !mine.written {
		mine.written, mine.err = true, m.write()
	}
	return mine.err
}

// write writes the pending batch. The caller holds m.writing.
func (m *Marker) write() error {
	m.mu.Lock()
	next := m.now.clone()
	for _, alter := range m.next.alter {
		alter(&next)
	}
	if m.syncFailed.Load() {
		next.SyncFailed = true
		next.Clean = false
		next.Boot = "" // releases that do not know SyncFailed then assume a power cut
	}
	m.next, next.At = nil, time.Now().UTC()
	m.mu.Unlock()
	body, err := json.Marshal(next)
	if err == nil {
		err = Save(m.path(), body)
	}
	if err != nil {
		return fmt.Errorf("shutdown marker of data directory %s: %w", m.dir, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = next
	return nil
}
