package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"geomq/broker/server/datadir"
	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/node/service/diskspace"
)

// files checks that the node's user can read the configured files, and that secrets are not world-readable.
func (chk *checker) files() {
	c, before := chk.Node, len(chk.found)
	secrets := configs.Secrets(chk.File)
	var checked int
	for _, file := range distinct(append([]string{chk.File, c.UsersFile, c.TLS.Cert, c.TLS.Key, c.TLS.CA}, secrets...)) {
		at, err := chk.account.Blocked(file, toRead)
		switch {
		case errors.Is(err, fs.ErrNotExist): // the configuration check reports it
			continue
		case err != nil:
			chk.add("files", Untried, "%v; run this as root, or as %s", err, chk.account.Name)
			continue
		case at == file:
			chk.add("files", Problem, "%s, the node's user, cannot read %s: chown %s %s", chk.account.Name, file, chk.account.Name, file)
		case at != "":
			chk.add("files", Problem, "%s, the node's user, cannot read %s, because it has no access to %s: chmod o+x %s", chk.account.Name, file, at, at)
		}
		checked++
		if !slices.Contains(secrets, file) {
			continue
		}
		if at, err := unprivileged.Blocked(file, toRead); err == nil && at == "" {
			chk.add("files", Problem, "%s contains a secret and is world-readable: chmod o-r %s", file, file)
		}
	}
	if len(chk.found) == before {
		chk.add("files", OK, "%s can read all %d configured files, and no secret is world-readable", chk.account.Name, checked)
	}
}

// users warns if nobody can use the admin API, or if unlisted clients can bypass the limits in the users file.
func (chk *checker) users() {
	if warning := chk.Node.NoUsersWarning(); warning != "" {
		chk.add("users", Problem, "%s", warning)
	}
	file := chk.Node.UsersFile
	if file == "" {
		return
	}
	listed, err := configs.LoadUsers(file)
	switch {
	case err != nil: // the configuration check reports it
	case listed.RefusesUnlisted():
		chk.add("users", OK, "only the users in %s may connect", file)
	case !listed.LimitsApplications():
		chk.add("users", OK, "%s admits unlisted clients as applications", file)
	default:
		chk.add("users", Notice, "%s allows unlisted clients, so a client that omits its password can use every log: "+
			"add the clients that geomq status reports as unlisted, then write unlisted: refuse", file)
	}
}

// distinct removes duplicates and empty strings.
func distinct(texts []string) (once []string) {
	for _, text := range texts {
		if text != "" && !slices.Contains(once, text) {
			once = append(once, text)
		}
	}
	return once
}

const (
	// maxFilesChecked limits the files in a data directory whose permissions are checked.
	maxFilesChecked = 20_000
	// Flush latency is measured with this many one-page writes, for at most this long.
	flushes, flushing = 20, time.Second
	// slowFlush is the latency from which a notice is reported.
	slowFlush = 20 * time.Millisecond
)

// dataDir checks the data directory, which may not exist yet.
func (chk *checker) dataDir() {
	data := chk.Node.Data
	info, err := os.Stat(data)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		chk.missingDir()
	case err != nil:
		chk.add("data", Untried, "%v; run this as root, or as %s", err, chk.account.Name)
		return
	case !info.IsDir():
		chk.add("data", Problem, "%s is not a directory: move it, or correct the data option", data)
		return
	default:
		chk.existingDir()
	}
	there := nearest(data)
	if text := assessFileSystem(fileSystem(there)); text != "" {
		chk.add("data", Notice, "%s is %s", data, text)
	}
	chk.freeSpace(there)
	chk.conversion()
	chk.flushes(there)
}

// nearest returns path, or its closest existing ancestor.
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

// missingDir checks that the node can create its data directory.
func (chk *checker) missingDir() {
	data, who := chk.Node.Data, chk.account.Name
	if at, err := chk.account.Blocked(nearest(data), toWrite|toEnter); err == nil && at != "" {
		chk.add("data", Problem, "%s does not exist, and %s, the node's user, cannot create it: mkdir -p %s && chown %s %s", data, who, data, who, data)
		return
	}
	chk.add("data", OK, "%s does not exist yet; the node will create it", data)
}

// existingDir looks for files that the node cannot write, such as those left by a run as root.
func (chk *checker) existingDir() {
	data, who := chk.Node.Data, chk.account.Name
	if at, err := chk.account.Blocked(data, toRead|toWrite|toEnter); err == nil && at != "" {
		chk.add("data", Problem, "%s, the node's user, cannot write to %s: chown -R %s %s", who, data, who, data)
		return
	}
	var foreign, unseen string
	count := 0
	filepath.WalkDir(data, func(path string, entry fs.DirEntry, err error) error {
		if datadir.IsForeign(data, path) {
			if entry.IsDir() {
				return filepath.SkipDir
			}
			return nil
		}
		count++
		if count > maxFilesChecked {
			return filepath.SkipAll
		}
		if errors.Is(err, fs.ErrPermission) {
			unseen = path
			return nil
		}
		if err != nil { // a log file that was just deleted
			return nil
		}
		if info, err := entry.Info(); err == nil && info.Mode().Type()&fs.ModeSymlink == 0 && !chk.account.may(info, toRead|toWrite) {
			foreign = path
			return filepath.SkipAll
		}
		return nil
	})
	switch {
	case foreign != "":
		chk.add("data", Problem, "%s, the node's user, cannot write %s, possibly because another user ran the node: chown -R %s %s", who, foreign, who, data)
	case unseen != "":
		chk.add("data", Untried, "could not check whether %s can write all of %s: no permission for %s; run this as root, or as %s", who, data, unseen, who)
	default:
		chk.add("data", OK, "%s can write to %s", who, data)
	}
}

// assessFileSystem explains why a file system type is unsuitable for logs, or returns "".
func assessFileSystem(kind string) string {
	switch kind {
	case "tmpfs":
		return "in memory, and is lost on reboot; put it on a disk"
	case "overlay":
		return "in the container's own file system, and is deleted with it: mount a volume there"
	case "nfs", "smb", "fuse":
		return fmt.Sprintf("on a file system of type %s, where locks and flushes may be unreliable; use a local disk or a block device", kind)
	}
	return ""
}

// freeSpace compares the disk's capacity with the configured storage limits.
func (chk *checker) freeSpace(at string) {
	usage, err := diskspace.Statfs(at)
	if err != nil {
		chk.add("disk", Untried, "%v", err)
		return
	}
	chk.found = append(chk.found, assessFreeSpace(chk.Node, usage)...)
}

// assessFreeSpace uses the same thresholds and messages as the node.
func assessFreeSpace(c *configs.Config, u diskspace.Usage) (found []Finding) {
	limits := diskspace.Thresholds{Replicas: float64(c.Disk.StopReplicas) / 100, Origins: float64(c.Disk.FenceOrigins) / 100}
	state := map[diskspace.State]api.DiskState{diskspace.OK: api.DiskOK, diskspace.ReplicasStop: api.DiskLow, diskspace.OriginsFence: api.DiskFull}[limits.Next(diskspace.OK, u)]
	seen := api.Disk{Region: c.Region, Node: c.Node, State: state, Free: u.Free, Total: u.Total, StopReplicas: c.Disk.StopReplicas, FenceOrigins: c.Disk.FenceOrigins}
	for _, t := range assess.Assess(api.Status{Disks: []api.Disk{seen}}).Troubles {
		found = append(found, Finding{"disk", Problem, t.Text})
	}
	usable := int64(float64(u.Total) * (1 - float64(c.Disk.StopReplicas)/100))
	if limit := int64(c.Broker.MaxStore); limit > usable {
		found = append(found, Finding{"disk", Notice, fmt.Sprintf("broker.max_store is %s, but replication stops at %s on this disk: lower it, or use a larger disk", size(limit), size(usable))})
	}
	if kept, all := retained(c); all && kept > usable {
		found = append(found, Finding{"disk", Notice, fmt.Sprintf("retention.max_bytes allows logs to hold %s, but replication stops at %s on this disk: lower it, or use a larger disk", size(kept), size(usable))})
	}
	if len(found) == 0 {
		found = append(found, Finding{"disk", OK, fmt.Sprintf("%s of %s are free", size(int64(u.Free)), size(int64(u.Total)))})
	}
	return found
}

// retained returns the total size limit of the node's logs. all is false if a log has no limit.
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

// size formats a number of bytes, e.g. "12.3 GiB".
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

// flushes measures the disk's fsync latency.
func (chk *checker) flushes(at string) {
	took, err := flush(at)
	if err != nil {
		chk.add("disk", Untried, "could not measure flush latency: %v", err)
		return
	}
	chk.found = append(chk.found, assessFlush(chk.Node, took))
}

// flush returns the median fsync latency of a temporary file in the directory.
func flush(dataDir string) (time.Duration, error) {
	file, err := os.CreateTemp(dataDir, ".doctor-*")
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

func assessFlush(c *configs.Config, took time.Duration) Finding {
	text := fmt.Sprintf("a flush takes %s", took.Round(10*time.Microsecond))
	waits := slices.ContainsFunc(c.Logs, func(l configs.Log) bool { return l.Flush == configs.FlushSync })
	switch {
	case took < slowFlush:
		return Finding{"disk", OK, text}
	case waits:
		return Finding{"disk", Notice, text + ", and every publish to a log with flush: sync waits for one: use a faster disk"}
	}
	return Finding{"disk", Notice, text + ", which slows down startup and elections; use a faster disk"}
}

// process determines which process, if any, has locked the data directory.
func (chk *checker) process() {
	lock, err := datadir.Hold(chk.Node.Data)
	if err == nil {
		lock.Close()
	}
	chk.held = errors.Is(err, datadir.ErrDataInUse)
	if chk.held || errors.Is(err, fs.ErrPermission) {
		chk.pid = holderOf(filepath.Join(chk.Node.Data, datadir.LockFile))
		chk.held = chk.held || chk.pid != 0
	}
}
