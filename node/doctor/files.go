package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"geomq/admin"
	"geomq/broker/datafolder"
	"geomq/broker/disk"
	"geomq/configs"
)

// files looks whether who runs the node can read what its configuration names, and nobody else its secrets.
func (e *exam) files() {
	c, before := e.Node, len(e.found)
	secrets := configs.Secrets(e.File)
	var looked int
	for _, file := range distinct(append([]string{e.File, c.UsersFile, c.TLS.Cert, c.TLS.Key, c.TLS.CA}, secrets...)) {
		at, err := e.person.Blocked(file, toRead)
		switch {
		case errors.Is(err, fs.ErrNotExist): // told by the check of the configuration
			continue
		case err != nil:
			e.add("files", Untried, "%v; run this as root, or as %s", err, e.person.Name)
			continue
		case at == file:
			e.add("files", Problem, "%s, who runs the node, can't read %s: chown %s %s", e.person.Name, file, e.person.Name, file)
		case at != "":
			e.add("files", Problem, "%s, who runs the node, can't read %s, since %s is closed to that user: chmod o+x %s", e.person.Name, file, at, at)
		}
		looked++
		if !slices.Contains(secrets, file) {
			continue
		}
		if at, err := stranger.Blocked(file, toRead); err == nil && at == "" {
			e.add("files", Problem, "everybody on this machine can read %s, which holds a secret: chmod o-r %s", file, file)
		}
	}
	if len(e.found) == before {
		e.add("files", OK, "%s can read all %d files that the configuration needs, and nobody else its secrets", e.person.Name, looked)
	}
}

// distinct has each text once, without empty ones.
func distinct(texts []string) (once []string) {
	for _, text := range texts {
		if text != "" && !slices.Contains(once, text) {
			once = append(once, text)
		}
	}
	return once
}

const (
	// looksAt is how many files of a data folder are looked at for their owners.
	looksAt = 20_000
	// A disk is measured by this many writes of a page, for so long at most.
	flushes, flushing = 20, time.Second
	// slowFlush is what one may take before people should know.
	slowFlush = 20 * time.Millisecond
)

// folder examines where the node keeps its data, or will.
func (e *exam) folder() {
	data := e.Node.Data
	info, err := os.Stat(data)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		e.missingFolder()
	case err != nil:
		e.add("data", Untried, "%v; run this as root, or as %s", err, e.person.Name)
		return
	case !info.IsDir():
		e.add("data", Problem, "%s is no folder: move it away, or correct data", data)
		return
	default:
		e.ownFolder()
	}
	there := nearest(data)
	if text := judgeFileSystem(fileSystem(there)); text != "" {
		e.add("data", Notice, "%s lies %s", data, text)
	}
	e.room(there)
	e.flushes(there)
}

// nearest is path, or the next folder above it that is there.
func nearest(path string) string {
	for path = absolute(path); ; path = filepath.Dir(path) {
		if _, err := os.Stat(path); err == nil || path == filepath.Dir(path) {
			return path
		}
	}
}

func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil {
		return full
	}
	return path
}

// missingFolder looks whether the node can make its folder.
func (e *exam) missingFolder() {
	data, who := e.Node.Data, e.person.Name
	if at, err := e.person.Blocked(nearest(data), toWrite|toEnter); err == nil && at != "" {
		e.add("data", Problem, "%s is not there, and %s, who runs the node, can't make it: mkdir -p %s && chown %s %s", data, who, data, who, data)
		return
	}
	e.add("data", OK, "%s is not there yet; the node makes it", data)
}

// ownFolder looks for what the node can't write, such as what it has left when root once ran it.
func (e *exam) ownFolder() {
	data, who := e.Node.Data, e.person.Name
	if at, err := e.person.Blocked(data, toRead|toWrite|toEnter); err == nil && at != "" {
		e.add("data", Problem, "%s, who runs the node, can't write to %s: chown -R %s %s", who, data, who, data)
		return
	}
	foreign, count, unseen := "", 0, ""
	filepath.WalkDir(data, func(path string, entry fs.DirEntry, err error) error {
		if count++; count > looksAt {
			return filepath.SkipAll
		}
		if errors.Is(err, fs.ErrPermission) {
			unseen = path
			return nil
		}
		if err != nil { // a log's file that has just gone
			return nil
		}
		if info, err := entry.Info(); err == nil && info.Mode().Type()&fs.ModeSymlink == 0 && !e.person.may(info, toRead|toWrite) {
			foreign = path
			return filepath.SkipAll
		}
		return nil
	})
	switch {
	case foreign != "":
		e.add("data", Problem, "%s, who runs the node, can't write %s, as after a start by somebody else: chown -R %s %s", who, foreign, who, data)
	case unseen != "":
		e.add("data", Untried, "whether %s can write all of %s: %s is closed to this user; run this as root, or as %s", who, data, unseen, who)
	default:
		e.add("data", OK, "%s can write to %s", who, data)
	}
}

// judgeFileSystem says what is wrong with a kind of file system for logs.
func judgeFileSystem(kind string) string {
	switch kind {
	case "tmpfs":
		return "in memory: a restart of the machine takes all of it; put it on a disk"
	case "overlay":
		return "in the container itself, and goes with it: mount a volume there"
	case "nfs", "smb", "fuse":
		return fmt.Sprintf("on a file system of kind %s: locks and flushes may not hold there what they promise; use a disk of the machine, or a block device", kind)
	}
	return ""
}

// room compares what is free with what the configuration lets the node keep.
func (e *exam) room(at string) {
	usage, err := disk.Statfs(at)
	if err != nil {
		e.add("disk", Untried, "%v", err)
		return
	}
	e.found = append(e.found, judgeRoom(e.Node, usage)...)
}

// judgeRoom says it in the words of the node, which looks at the same.
func judgeRoom(c *configs.Config, u disk.Usage) (found []Finding) {
	limits := disk.Thresholds{Replicas: float64(c.Disk.StopReplicas) / 100, Origins: float64(c.Disk.FenceOrigins) / 100}
	state := map[disk.State]admin.DiskState{disk.OK: admin.DiskOK, disk.ReplicasStop: admin.DiskLow, disk.OriginsFence: admin.DiskFull}[limits.Next(disk.OK, u)]
	seen := admin.Disk{Region: c.Region, Node: c.Node, State: state, Free: u.Free, Total: u.Total, StopReplicas: c.Disk.StopReplicas, FenceOrigins: c.Disk.FenceOrigins}
	for _, t := range admin.Judge(admin.Status{Disks: []admin.Disk{seen}}).Troubles {
		found = append(found, Finding{"disk", Problem, t.Text})
	}
	usable := int64(float64(u.Total) * (1 - float64(c.Disk.StopReplicas)/100))
	if most := int64(c.Broker.MaxStore); most > usable {
		found = append(found, Finding{"disk", Notice, fmt.Sprintf("broker.max_store is %s, and the disk has %s until replicas stop: write less, or take a larger disk", size(most), size(usable))})
	}
	if kept, all := retained(c); all && kept > usable {
		found = append(found, Finding{"disk", Notice, fmt.Sprintf("logs may hold %s by their retention.max_bytes, and the disk has %s until replicas stop: write less there, or take a larger disk", size(kept), size(usable))})
	}
	if len(found) == 0 {
		found = append(found, Finding{"disk", OK, fmt.Sprintf("%s of %s are free", size(int64(u.Free)), size(int64(u.Total)))})
	}
	return found
}

// retained is what the node's logs may hold; all is false where one has no limit.
func retained(c *configs.Config) (bytes int64, all bool) {
	all = len(c.Logs) > 0
	for _, l := range c.Logs {
		if !slices.Contains(l.Regions, c.Region) {
			continue
		}
		all = all && l.Retention.MaxBytes > 0
		bytes += int64(l.Retention.MaxBytes) * int64(max(l.Queues, 1)) * int64(len(l.Origins()))
	}
	return bytes, all
}

// size is a number of bytes for people, e.g. "12.3 GiB".
func size(bytes int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	value, unit := float64(bytes), 0
	for value >= 1024 && unit < len(units)-1 {
		value, unit = value/1024, unit+1
	}
	if unit == 0 {
		return fmt.Sprintf("%d B", bytes)
	}
	return fmt.Sprintf("%.1f %s", value, units[unit])
}

// flushes measures how long the disk takes to have something for good.
func (e *exam) flushes(at string) {
	took, err := flush(at)
	if err != nil {
		e.add("disk", Untried, "how long a flush takes: %v", err)
		return
	}
	e.found = append(e.found, judgeFlush(e.Node, took))
}

// flush is the median of some flushes in a folder, in which nothing stays.
func flush(folder string) (time.Duration, error) {
	file, err := os.CreateTemp(folder, ".doctor-*")
	if err != nil {
		return 0, err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	var took []time.Duration
	page := make([]byte, 4096)
	for began := time.Now(); len(took) < flushes && time.Since(began) < flushing; {
		before := time.Now()
		if _, err := file.Write(page); err != nil {
			return 0, err
		}
		if err := file.Sync(); err != nil {
			return 0, err
		}
		took = append(took, time.Since(before))
	}
	slices.Sort(took)
	return took[len(took)/2], nil
}

func judgeFlush(c *configs.Config, took time.Duration) Finding {
	text := fmt.Sprintf("a flush takes %s", took.Round(10*time.Microsecond))
	waits := slices.ContainsFunc(c.Logs, func(l configs.Log) bool { return l.Flush == configs.FlushSync })
	switch {
	case took < slowFlush:
		return Finding{"disk", OK, text}
	case waits:
		return Finding{"disk", Notice, text + ", and producers of logs with flush: sync wait for one each time: take a faster disk"}
	}
	return Finding{"disk", Notice, text + ": starts and elections are slow with that; take a faster disk"}
}

// process finds out whether one has the data folder, and which.
func (e *exam) process() {
	lock, err := datafolder.Hold(e.Node.Data)
	if err == nil {
		lock.Close()
	}
	e.held = errors.Is(err, datafolder.ErrDataInUse)
	if e.held || errors.Is(err, fs.ErrPermission) {
		e.pid = holderOf(filepath.Join(e.Node.Data, datafolder.LockFile))
		e.held = e.held || e.pid != 0
	}
}
