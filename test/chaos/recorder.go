package chaos

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// scanInterval is how often a recorder scans the data directory.
	scanInterval = 100 * time.Millisecond
	// historyWindow is how long a recorder keeps old versions.
	historyWindow = 12 * time.Second
	// maxSyncCopy is the size of the largest file that is read at each of its syncs. For a larger one, that would slow the process
	// down too much, so its writes up to the next scan count as synced.
	maxSyncCopy = 1 << 20
)

// isAppendOnly reports whether a file is a WAL file, a segment, the ballast or one of JetStream's block files. Only the end of its data is
// recorded, but at each sync, however large it is. So no later write counts as synced.
func isAppendOnly(name string) bool {
	return name == "ballast" || slices.Contains([]string{".wal", ".log", ".blk"}, filepath.Ext(name))
}

// recorder keeps the history of a data directory so that PowerCut can roll it back. It records a version of each file and directory
// at every scan that finds it changed, and at every sync that interceptSyncs reports. A hard link to each file keeps replaced and
// removed files available with the same inode.
type recorder struct {
	data   string // directory, without symbolic links
	shadow string // directory of the hard links, named by inode
	group  sync.WaitGroup
	stop   chan struct{}
	syncs  atomic.Int64 // of all files

	mu     sync.Mutex // guards the fields below, and the inodes. A sync waits for it, so a scan holds it for one inode at a time.
	root   *inode
	inodes map[uint64]*inode
	// journaled is the time up to which all names in JetStream's directory are on disk. If journalPending is set, a sync has
	// advanced it, and the next scan will find those names.
	journaled      time.Time
	journalPending bool
	// scans holds the scan times. On a busy machine they are more than scanInterval apart.
	scans []time.Time
	ended bool
	err   error
}

// newRecorder creates the data directory if necessary, and takes its content to be on disk.
func newRecorder(data string) (*recorder, error) {
	if err := os.MkdirAll(data, 0o700); err != nil {
		return nil, err
	}
	data, err := filepath.EvalSymlinks(data)
	if err != nil {
		return nil, err
	}
	r := &recorder{data: data, shadow: data + ".shadow", stop: make(chan struct{}), inodes: map[uint64]*inode{}}
	_ = os.RemoveAll(r.shadow) // from the previous run; leftovers are harmless
	if err := os.MkdirAll(r.shadow, 0o700); err != nil {
		return nil, err
	}
	if r.root, err = r.track(data, "", time.Time{}); err != nil {
		return nil, err
	}
	r.scan(time.Time{})
	for _, n := range r.inodes {
		n.noteNamesSynced()
	}
	return r, r.err
}

// run scans until end is called.
func (r *recorder) run() {
	ticker := time.NewTicker(scanInterval)
	defer ticker.Stop()
	for n := 1; ; n++ {
		select {
		case <-ticker.C:
			r.scan(time.Now())
			if n%20 == 0 {
				r.forget(time.Now().Add(-historyWindow))
			}
		case <-r.stop:
			return
		}
	}
}

// end records the final state, and returns the errors of all scans.
func (r *recorder) end(now time.Time) error {
	close(r.stop)
	r.group.Wait()
	r.scan(now)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	for _, n := range r.inodes {
		if n.dir != nil {
			n.dir.Close()
		}
	}
	return r.err
}

// scan records the changes since the last scan.
func (r *recorder) scan(now time.Time) {
	r.mu.Lock()
	r.scans = append(r.scans, now)
	if r.journalPending {
		r.journalPending = false
		r.journaled = now
	}
	r.mu.Unlock()

	for queue := []*inode{r.root}; len(queue) > 0; queue = queue[1:] {
		r.mu.Lock()
		r.fail(r.record(queue[0], now))
		queue = slices.AppendSeq(queue, maps.Values(queue[0].latest().names))
		r.mu.Unlock()
	}
}

// fail records an error, unless a file has merely disappeared.
func (r *recorder) fail(err error) { r.err = errors.Join(r.err, ignoreNotExist(err)) }

// record adds a version to an inode if it has changed.
func (r *recorder) record(n *inode, now time.Time) error {
	if n.dir == nil {
		return n.recordFile(now)
	}
	entries, err := os.ReadDir(n.path)
	if err != nil {
		return err
	}
	previous := n.latest().names
	names := map[string]*inode{}
	for _, entry := range entries {
		if !entry.IsDir() && !entry.Type().IsRegular() {
			continue
		}
		child, err := r.track(filepath.Join(n.path, entry.Name()), entry.Name(), now)
		if errors.Is(err, fs.ErrNotExist) {
			return r.record(n, now) // it may have been renamed, and must not be missed under both names
		}
		if err != nil {
			return err
		}
		names[entry.Name()] = child
		if old := previous[entry.Name()]; old != nil && old != child {
			child.replacement = true
		}
	}
	if len(n.versions) == 0 || !maps.Equal(names, previous) {
		n.add(version{at: now, names: names})
	}
	return nil
}

// track returns the inode at a path. It begins the history of a new one.
func (r *recorder) track(path, name string, now time.Time) (*inode, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if n := r.inodes[inodeOf(info)]; n != nil {
		return n, nil
	}
	pin := r.pinFile
	if info.IsDir() {
		pin = pinDir
	}
	n, err := pin(path)
	if err != nil {
		return nil, err
	}
	if known := r.inodes[n.number]; known != nil { // it has just been renamed to this path
		n.dir.Close()
		return known, nil
	}
	r.inodes[n.number] = n
	name = strings.TrimSuffix(name, ".tmp") // a WAL file is renamed after its first sync
	n.appendOnly = isAppendOnly(name)
	n.padded = filepath.Ext(name) == ".wal"
	return n, ignoreNotExist(r.record(n, now))
}

func pinDir(path string) (*inode, error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := dir.Stat()
	if err != nil {
		dir.Close()
		return nil, err
	}
	return &inode{number: inodeOf(info), path: fmt.Sprintf("/proc/self/fd/%d", dir.Fd()), dir: dir}, nil
}

func (r *recorder) pinFile(path string) (*inode, error) {
	held := filepath.Join(r.shadow, "new")
	if err := unix.Linkat(unix.AT_FDCWD, path, unix.AT_FDCWD, held, unix.AT_SYMLINK_FOLLOW); err != nil {
		return nil, &fs.PathError{Op: "link", Path: path, Err: err}
	}
	defer os.Remove(held) // a rename onto another link to the same file leaves both
	info, err := os.Lstat(held)
	if err != nil {
		return nil, err
	}
	n := &inode{number: inodeOf(info), path: filepath.Join(r.shadow, fmt.Sprint(inodeOf(info)))}
	return n, os.Rename(held, n.path)
}

// noteSync records that a process is about to sync a descriptor, which is given as its path in /proc.
func (r *recorder) noteSync(descriptor string, now time.Time) {
	path, _ := os.Readlink(descriptor) // empty if the process has been killed
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended || !isWithin(path, r.data) {
		return
	}
	r.syncs.Add(1)
	n, err := r.track(descriptor, filepath.Base(path), now)
	if err != nil {
		r.fail(err)
		return
	}
	if isWithin(path, filepath.Join(r.data, jetStreamDir)) {
		r.journalPending = true
	}
	if n.dir == nil && !n.appendOnly && n.latest().size > maxSyncCopy {
		n.syncPending = true
		return
	}
	r.fail(r.record(n, now))
	n.synced = n.latest().at
	n.noteNamesSynced()
}

// noteSynchronousOpen records that a process is about to open a file with O_SYNC. To know its inode, it creates the file first.
func (r *recorder) noteSynchronousOpen(path string, flags int, mode fs.FileMode) {
	dir, _ := filepath.EvalSymlinks(filepath.Dir(path)) // empty if the open will fail
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended || !isWithin(dir, r.data) {
		return
	}
	if flags&os.O_EXCL != 0 {
		r.fail(fmt.Errorf("%s: the model does not support O_SYNC with O_EXCL", path))
		return
	}
	file, err := os.OpenFile(path, flags&os.O_CREATE, mode)
	if err != nil {
		r.fail(err)
		return
	}
	file.Close()
	n, err := r.track(path, filepath.Base(path), time.Now())
	if err != nil {
		r.fail(err)
		return
	}
	n.synchronous = true
}

// lastScanBefore returns the time of the last scan before at. A rollback to at loses all writes after that scan.
func (r *recorder) lastScanBefore(at time.Time) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	i, _ := slices.BinarySearchFunc(r.scans, at, time.Time.Compare)
	return r.scans[max(i-1, 0)]
}

// forget drops what was replaced or removed before horizon.
func (r *recorder) forget(horizon time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.scans) > 1 && r.scans[1].Before(horizon) {
		r.scans = r.scans[1:]
	}
	wanted := map[*inode]bool{}
	var keep func(*inode)
	keep = func(n *inode) {
		if wanted[n] {
			return
		}
		wanted[n] = true
		for len(n.versions) > 1 && n.versions[1].at.Before(horizon) {
			n.versions = slices.Delete(n.versions, 0, 1)
		}
		for _, v := range n.versions {
			for _, child := range v.names {
				keep(child)
			}
		}
	}
	keep(r.root)
	for _, n := range r.inodes {
		if n.latest().at.After(horizon) { // a sync may have found it before a scan has found its name
			keep(n)
		}
	}
	for number, n := range r.inodes {
		if wanted[n] {
			continue
		}
		delete(r.inodes, number)
		if n.dir != nil {
			r.fail(n.dir.Close())
		} else {
			r.fail(os.Remove(n.path))
		}
	}
}

// isWithin reports whether path is dir or below it.
func isWithin(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

// ignoreNotExist returns nil if err is fs.ErrNotExist, and err otherwise.
func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
