package vfstest

import (
	"fmt"
	"slices"
)

// Kill ends the process. Its open files become invalid, and a crash is no longer pending or in effect. Unsynced changes stay
// readable, and stay unsynced.
func (d *Disk) Kill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.kill()
}

func (d *Disk) kill() {
	d.process++
	d.crash = 0
	d.crashed = false
	d.used = 0
	d.root.walk("", func(_ string, file *inode) {
		file.references = 1
		d.used += file.size()
	})
}

// PowerCut is a Kill that also loses a random subset of the unsynced changes:
//
//   - Each sector of 512 bytes has either its old or its new content. Beyond the old size, the old content is zeros.
//   - A file has any size between the old and the new one, so a truncation may be undone.
//   - Each creation, removal and rename is either kept or lost. A directory that loses its name loses its content.
func (d *Disk) PowerCut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.root.powerCut(survival{random: d.random}.narrow())
	d.kill()
}

// CrashAfter makes the n-th mutating operation from now fail with [ErrCrashed], and all operations after it until Kill or PowerCut.
// If it is a write, a prefix may be written. Like the methods that schedule failures, it counts from 1, and 0 cancels.
func (d *Disk) CrashAfter(n int) { d.schedule(&d.crash, n) }

// FailSync makes the n-th Sync or SyncDir from now fail with EIO. As on Linux, the unsynced changes stay readable, but count as
// clean. A later sync succeeds without storing them, unless their sector or name is written again, and a PowerCut loses them.
func (d *Disk) FailSync(n int) { d.schedule(&d.failSync, n) }

// FailWrite makes the n-th WriteAt from now fail with EIO. A prefix may be written.
func (d *Disk) FailWrite(n int) { d.schedule(&d.failWrite, n) }

// FailRead makes the n-th ReadAt from now fail with EIO.
func (d *Disk) FailRead(n int) { d.schedule(&d.failRead, n) }

// FailClose makes the n-th Close from now fail with EIO. The file is closed, and its unsynced bytes are lost as in a failed sync.
func (d *Disk) FailClose(n int) { d.schedule(&d.failClose, n) }

func (d *Disk) schedule(fault *countdown, n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	*fault = countdown(n)
}

// countdown is the number of operations up to and including the one that fails, or 0 if none does.
type countdown int

// expires counts an operation, and reports whether it fails.
func (c *countdown) expires() bool {
	if *c <= 0 {
		return false
	}
	*c--
	return *c == 0
}

// mutate counts a mutating operation, and returns an error if the process has crashed at it or before it.
func (d *Disk) mutate() error {
	if !d.crashed {
		d.ops++
		d.crashed = d.crash.expires()
	}
	if d.crashed {
		return ErrCrashed
	}
	return nil
}

// Ops returns the number of mutating operations so far: Create, Mkdir, Remove, Rename, SyncDir, WriteAt, Truncate and Sync.
func (d *Disk) Ops() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.ops
}

// Crashed reports whether the crash that CrashAfter scheduled is in effect.
func (d *Disk) Crashed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.crashed
}

// SetCapacity limits the sum of the files' sizes. A write beyond it is cut short, and fails with ENOSPC. Files are never sparse,
// and a removed file counts until it is closed.
func (d *Disk) SetCapacity(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.capacity = bytes
}

// Files returns the sorted names of all files, without directories.
func (d *Disk) Files() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var names []string
	d.root.walk("", func(name string, _ *inode) { names = append(names, name) })
	slices.Sort(names)
	return names
}

// Corrupt durably overwrites bytes of a file, up to its end. It panics if the file does not exist.
func (d *Disk) Corrupt(name string, offset int64, data []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	node, err := d.resolve(name)
	if err != nil {
		panic(fmt.Sprintf("corrupt %s: %v", name, err))
	}
	for _, version := range [][]byte{node.cached, node.stored} {
		if offset < int64(len(version)) {
			copy(version[offset:], data)
		}
	}
}

// Clone returns a copy of the disk as a Kill would leave it, without scheduled failures. Its seed is drawn from d's generator, so
// each clone loses different changes in a PowerCut.
func (d *Disk) Clone() *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	clone := New(d.random.Uint64())
	clone.root = d.root.clone(map[*inode]*inode{})
	clone.capacity = d.capacity
	clone.ignored = d.ignored
	clone.kill()
	return clone
}
