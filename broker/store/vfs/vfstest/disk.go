package vfstest

import (
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

	"geomq/broker/store/vfs"
)

const defaultCapacity = 1 << 40

// Disk implements [vfs.FS] in memory.
type Disk struct {
	mu       sync.Mutex
	random   *rand.Rand
	root     *inode
	capacity int64
	used     int64 // the sizes of all files that have a name or are open
	process  int   // incremented by a kill, which invalidates open files
	ops      int
	crashed  bool
	ignored  callSite // its syncs have no effect

	crash, failSync, failWrite, failRead, failClose countdown
}

var _ vfs.FS = (*Disk)(nil)

// New returns an empty disk of 1 TiB.
func New(seed uint64) *Disk {
	return &Disk{random: rand.New(rand.NewPCG(seed, 0)), root: newDir(), capacity: defaultCapacity}
}

// Create implements [vfs.FS].
func (d *Disk) Create(name string) (vfs.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	node := &inode{}
	if err := d.link(name, node); err != nil {
		return nil, pathError("create", name, err)
	}
	return d.open(name, node), nil
}

// Mkdir implements [vfs.FS].
func (d *Disk) Mkdir(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return pathError("mkdir", name, d.link(name, newDir()))
}

func (d *Disk) link(name string, node *inode) error {
	if err := d.mutate(); err != nil {
		return err
	}
	dir, err := d.findDir(path.Dir(name))
	if err != nil {
		return err
	}
	if _, err := d.find(name); err == nil {
		return syscall.EEXIST
	}
	node.references = 1
	dir.change(nameChange{to: path.Base(name), node: node})
	return nil
}

// Open implements [vfs.FS].
func (d *Disk) Open(name string) (vfs.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	node, err := d.find(name)
	if err == nil && node.dir != nil {
		err = syscall.EISDIR
	}
	if err != nil {
		return nil, pathError("open", name, err)
	}
	return d.open(name, node), nil
}

func (d *Disk) open(name string, node *inode) *file {
	node.references++
	return &file{disk: d, node: node, name: name, process: d.process}
}

// Remove implements [vfs.FS].
func (d *Disk) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir, node, err := d.findForChange(name)
	if err != nil {
		return pathError("remove", name, err)
	}
	if node.dir != nil && len(node.dir.cached) > 0 {
		return pathError("remove", name, syscall.ENOTEMPTY)
	}
	dir.change(nameChange{from: path.Base(name)})
	d.release(node)
	return nil
}

// Rename implements [vfs.FS].
func (d *Disk) Rename(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir, node, err := d.findForChange(from)
	if err != nil {
		return pathError("rename", from, err)
	}
	replaced := dir.cached[path.Base(to)]
	switch {
	case path.Dir(from) != path.Dir(to):
		return pathError("rename", to, syscall.EXDEV)
	case replaced == nil:
	case replaced.dir != nil:
		return pathError("rename", to, syscall.EEXIST)
	case node.dir != nil:
		return pathError("rename", to, syscall.ENOTDIR)
	case replaced != node:
		d.release(replaced)
	}
	dir.change(nameChange{from: path.Base(from), to: path.Base(to), node: node})
	return nil
}

// List implements [vfs.FS].
func (d *Disk) List(name string) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir, err := d.findDir(name)
	if err != nil {
		return nil, pathError("list", name, err)
	}
	return slices.Sorted(maps.Keys(dir.cached)), nil
}

// SyncDir implements [vfs.FS].
func (d *Disk) SyncDir(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.mutate(); err != nil {
		return pathError("sync", name, err)
	}
	dir, err := d.findDir(name)
	if err != nil {
		return pathError("sync", name, err)
	}
	if d.ignored.isCalling() {
		return nil
	}
	if d.failSync.expires() {
		dir.unsynced = nil
		return pathError("sync", name, syscall.EIO)
	}
	dir.store(keepAll)
	return nil
}

// Free implements [vfs.FS].
func (d *Disk) Free() (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.crashed {
		return 0, ErrCrashed
	}
	return d.free(), nil
}

func (d *Disk) free() int64 { return max(d.capacity-d.used, 0) }

// release drops a reference. A removed file occupies its space until it is closed.
func (d *Disk) release(node *inode) {
	node.references--
	if node.references == 0 {
		d.used -= node.size()
	}
}

// find resolves a name for a process, which must not have crashed.
func (d *Disk) find(name string) (*inode, error) {
	if d.crashed {
		return nil, ErrCrashed
	}
	return d.resolve(name)
}

func (d *Disk) resolve(name string) (*inode, error) {
	name = path.Clean(name)
	node := d.root
	if name == "." {
		return node, nil
	}
	for element := range strings.SplitSeq(name, "/") {
		if node.dir == nil {
			return nil, syscall.ENOTDIR
		}
		node = node.dir.cached[element]
		if node == nil {
			return nil, syscall.ENOENT
		}
	}
	return node, nil
}

func (d *Disk) findDir(name string) (*directory, error) {
	node, err := d.find(name)
	if err != nil {
		return nil, err
	}
	if node.dir == nil {
		return nil, syscall.ENOTDIR
	}
	return node.dir, nil
}

// findForChange begins a mutating operation on an existing name.
func (d *Disk) findForChange(name string) (parent *directory, node *inode, err error) {
	if err := d.mutate(); err != nil {
		return nil, nil, err
	}
	parent, err = d.findDir(path.Dir(name))
	if err != nil {
		return nil, nil, err
	}
	node = parent.cached[path.Base(name)]
	if node == nil {
		return nil, nil, syscall.ENOENT
	}
	return parent, node, nil
}

func pathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}
