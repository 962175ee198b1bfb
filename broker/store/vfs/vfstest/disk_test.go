package vfstest

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	"geomq/broker/store/vfs"
	"geomq/internal/testkit/must"
)

// sectors returns a sector filled with each letter.
func sectors(letters string) []byte {
	var data []byte
	for _, letter := range []byte(letters) {
		data = append(data, slices.Repeat([]byte{letter}, sectorSize)...)
	}
	return data
}

// describe returns the names of all files, with the first byte of each of their sectors. A zero is shown as "0".
func describe(t *testing.T, d *Disk) string {
	var files []string
	for _, name := range d.Files() {
		file := name + ":"
		for sector := range slices.Chunk(must.Get(vfs.ReadFile(d, name))(t), sectorSize) {
			file += string(max(sector[0], '0'))
		}
		files = append(files, file)
	}
	return strings.Join(files, " ")
}

// durable returns a disk whose file f is durable and has two sectors "a".
func durable(t *testing.T, seed uint64) (*Disk, vfs.File) {
	d := New(seed)
	must.NoError(t, vfs.Replace(d, "f", sectors("aa")))
	return d, must.Get(d.Open("f"))(t)
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestOutcomesOfAPowerCut(t *testing.T) {
	write := func(f vfs.File, letters string, sector int64) {
		must.Get(f.WriteAt(sectors(letters), sector*sectorSize))(t)
	}
	for _, c := range []struct {
		name     string
		change   func(d *Disk, f vfs.File)
		readable string
		outcomes string
	}{
		{"overwrite", func(_ *Disk, f vfs.File) { write(f, "bb", 0) }, "f:bb", "f:aa,f:ab,f:ba,f:bb"},
		{"append", func(_ *Disk, f vfs.File) { write(f, "bc", 2) }, "f:aabc", "f:aa,f:aa0,f:aa00,f:aa0c,f:aab,f:aab0,f:aabc"},
		{"truncate", func(_ *Disk, f vfs.File) { must.NoError(t, f.Truncate(1)) }, "f:a", "f:a,f:aa"},
		{"synced truncation and write", func(_ *Disk, f vfs.File) {
			must.NoError(t, f.Truncate(0))
			write(f, "b", 1)
			must.NoError(t, f.Sync())
		}, "f:0b", "f:0b"},
		{"synced file with an unsynced name", func(d *Disk, _ vfs.File) {
			g := must.Get(d.Create("g"))(t)
			write(g, "b", 0)
			must.NoError(t, g.Sync())
		}, "f:aa g:b", "f:aa,f:aa g:b"},
		{"unsynced file with a synced name", func(d *Disk, _ vfs.File) {
			write(must.Get(d.Create("g"))(t), "b", 0)
			must.NoError(t, d.SyncDir("."))
		}, "f:aa g:b", "f:aa g:,f:aa g:0,f:aa g:b"},
		{"independent names", func(d *Disk, _ vfs.File) {
			must.Get(d.Create("g"))(t)
			must.NoError(t, d.Remove("f"))
		}, "g:", ",f:aa,f:aa g:,g:"},
		{"renames", func(d *Disk, _ vfs.File) {
			must.NoError(t, d.Rename("f", "g"))
			must.NoError(t, d.Rename("g", "h"))
		}, "h:aa", "f:aa,g:aa,h:aa"},
		{"unsynced directory", func(d *Disk, _ vfs.File) {
			must.NoError(t, d.Mkdir("d"))
			must.NoError(t, vfs.Replace(d, "d/g", sectors("b")))
		}, "d/g:b f:aa", "d/g:b f:aa,f:aa"},
		{"failed sync", func(d *Disk, f vfs.File) {
			write(f, "bbb", 0)
			d.FailSync(1)
			wantError(t, f.Sync(), syscall.EIO)
			must.Get(f.WriteAt([]byte("c"), sectorSize+9))(t)
			must.NoError(t, f.Sync())
		}, "f:bbb", "f:ab0"},
		{"failed close", func(d *Disk, f vfs.File) {
			write(f, "bb", 0)
			d.FailClose(1)
			wantError(t, f.Close(), syscall.EIO)
		}, "f:bb", "f:aa"},
		{"failed sync of a directory", func(d *Disk, _ vfs.File) {
			must.NoError(t, d.Rename("f", "g"))
			d.FailSync(1)
			wantError(t, d.SyncDir("."), syscall.EIO)
			must.NoError(t, vfs.Replace(d, "h", nil))
		}, "g:aa h:", "f:aa h:"},
		{"corruption", func(d *Disk, _ vfs.File) { d.Corrupt("f", sectorSize, sectors("xx")) }, "f:ax", "f:ax"},
	} {
		outcomes := map[string]bool{}
		for seed := range uint64(400) {
			d, f := durable(t, seed)
			c.change(d, f)
			d.Kill()
			for _, d := range []*Disk{d.Clone(), d} {
				if got := describe(t, d); got != c.readable {
					t.Fatalf("%s: %q after a kill, want %q", c.name, got, c.readable)
				}
				d.PowerCut()
				first := describe(t, d)
				d.PowerCut()
				if second := describe(t, d); second != first {
					t.Fatalf("%s: a second power cut changed %q to %q", c.name, first, second)
				}
				outcomes[first] = true
			}
		}
		if got := strings.Join(slices.Sorted(maps.Keys(outcomes)), ","); got != c.outcomes {
			t.Errorf("%s: outcomes %q, want %q", c.name, got, c.outcomes)
		}
	}
}

func TestSeedDeterminesAPowerCut(t *testing.T) {
	run := func(seed uint64) string {
		d := New(seed)
		for i := range 20 {
			f := must.Get(d.Create(fmt.Sprint(i)))(t)
			must.Get(f.WriteAt(sectors("abc"), 0))(t)
		}
		d.PowerCut()
		return describe(t, d)
	}
	for seed := range uint64(20) {
		if first, second := run(seed), run(seed); first != second {
			t.Fatalf("seed %d: %q, then %q", seed, first, second)
		}
	}
}

func TestCrashFailsEveryOperationUntilAKill(t *testing.T) {
	d, f := durable(t, 1)
	before := d.Ops()
	d.CrashAfter(2)
	must.NoError(t, f.Sync())
	must.Get(f.Size())(t)
	if d.Crashed() {
		t.Fatal("crashed early")
	}
	n, err := f.WriteAt(sectors("bbb"), 0)
	wantError(t, err, ErrCrashed)
	wantError(t, d.Remove("f"), ErrCrashed)
	_, err = d.Open("f")
	wantError(t, err, ErrCrashed)
	if !d.Crashed() || d.Ops() != before+2 {
		t.Fatalf("crashed: %v, after %d operations", d.Crashed(), d.Ops()-before)
	}

	d.Kill()
	wantError(t, f.Sync(), fs.ErrClosed)
	if written := strings.Count(string(must.Get(vfs.ReadFile(d, "f"))(t)), "b"); written != n || n == 3*sectorSize {
		t.Errorf("WriteAt returned %d, and wrote %d bytes", n, written)
	}
	d.CrashAfter(1)
	d.Kill()
	must.NoError(t, d.Remove("f"))
}

func TestFailuresHitOneOperation(t *testing.T) {
	d, f := durable(t, 1)
	for _, c := range []struct {
		schedule  func(int)
		operation func([]byte, int64) (int, error)
	}{{d.FailWrite, f.WriteAt}, {d.FailRead, f.ReadAt}} {
		c.schedule(2)
		for _, want := range []error{nil, syscall.EIO, nil} {
			_, err := c.operation(sectors("b"), 0)
			wantError(t, err, want)
		}
	}
}

func TestFullDiskCutsWritesShort(t *testing.T) {
	d, f := durable(t, 1)
	wantFree := func(want int64) {
		t.Helper()
		if got := must.Get(d.Free())(t); got != want {
			t.Fatalf("%d bytes are free, want %d", got, want)
		}
	}
	const capacity = 2*sectorSize + 10
	d.SetCapacity(capacity)
	wantFree(10)
	if n, err := f.WriteAt(sectors("bb"), sectorSize); n != sectorSize+10 || !vfs.IsFull(err) {
		t.Fatalf("wrote %d bytes, %v", n, err)
	}
	wantError(t, f.Truncate(capacity+1), syscall.ENOSPC)
	must.NoError(t, f.Truncate(capacity-3))
	must.NoError(t, d.Remove("f"))
	wantFree(3)
	must.NoError(t, f.Close())
	wantFree(capacity)

	must.NoError(t, vfs.Replace(d, "g", []byte("old")))
	must.NoError(t, vfs.Replace(d, "g", []byte("newer")))
	wantFree(capacity - 5)
	d.PowerCut()
	wantFree(capacity - 5)
}
