package membudget

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// Source names the origin of a Limit.
type Source string

// The sources of a Limit.
const (
	FromOption  Source = "memory.limit"
	FromRuntime Source = "GOMEMLIMIT"
	FromCgroup  Source = "the cgroup's limit"
)

// Limit is the memory that a process may use. The zero value means that there is no limit.
type Limit struct {
	Bytes  int64
	Source Source
}

// unlimited is below the values that stand for "no limit" in the runtime and in cgroup v1.
const unlimited = math.MaxInt64 / 2

// runtimeLimit is GOMEMLIMIT. It is read before LimitHeap can replace it.
var runtimeLimit = debug.SetMemoryLimit(-1)

// Detect returns the lowest of the option, which may be 0, GOMEMLIMIT and the limits of the process's cgroups.
func Detect(option int64) Limit {
	return lowest(Limit{option, FromOption}, Limit{runtimeLimit, FromRuntime}, ownCgroup())
}

func ownCgroup() Limit { return Limit{CgroupLimit(os.DirFS("/"), "/proc/self"), FromCgroup} }

func lowest(limits ...Limit) (found Limit) {
	for _, l := range limits {
		isSet := l.Bytes > 0 && l.Bytes < unlimited
		if isSet && (found.Bytes == 0 || l.Bytes < found.Bytes) {
			found = l
		}
	}
	return found
}

// CgroupLimit returns the lowest memory limit of a process's cgroup and its ancestors, or a value above any machine's memory.
// process is its directory in /proc.
func CgroupLimit(root fs.FS, process string) int64 {
	read := func(name string) string {
		text, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/")) // a missing file sets no limit
		return string(text)
	}
	limit := int64(unlimited)
	consider := func(text string) {
		first, _, _ := strings.Cut(text, "\n")
		if n, err := strconv.ParseInt(first, 10, 64); err == nil { // cgroup v2 writes "max"
			limit = min(limit, n)
		}
	}
	for _, dir := range cgroupDirs(read(process+"/cgroup"), read("/proc/self/mountinfo")) {
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			consider(read(path.Join(dir, file)))
		}
		// Version 1 also reports the limits of ancestors that a container cannot see.
		_, inherited, _ := strings.Cut(read(path.Join(dir, "memory.stat")), "hierarchical_memory_limit ")
		consider(inherited)
	}
	return limit
}

// cgroupDirs returns the directories of the process's memory cgroups and of their mounted ancestors.
func cgroupDirs(cgroups, mounts string) (dirs []string) {
	hasMemory := func(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }
	groups := map[string]string{} // by the type of the file system
	for line := range strings.Lines(cgroups) {
		switch fields := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(fields) < 3:
		case fields[1] == "":
			groups["cgroup2"] = fields[2]
		case hasMemory(fields[1]):
			groups["cgroup"] = fields[2]
		}
	}
	for line := range strings.Lines(mounts) {
		before, after, _ := strings.Cut(line, " - ")
		mount, system := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(system) < 3 {
			continue
		}
		group, found := groups[system[0]]
		if !found || (system[0] == "cgroup" && !hasMemory(system[2])) {
			continue
		}
		mountRoot, mountPoint := strings.ReplaceAll(mount[3], `\134`, `\`), mount[4] // systemd's names have backslashes
		below, inside := strings.CutPrefix(group+"/", strings.TrimSuffix(mountRoot, "/")+"/")
		if !inside || strings.HasPrefix(below, "../") {
			continue
		}
		for dir := path.Clean("/" + below); dir != "/"; dir = path.Dir(dir) {
			dirs = append(dirs, path.Join(mountPoint, dir))
		}
		dirs = append(dirs, mountPoint)
	}
	return dirs
}
