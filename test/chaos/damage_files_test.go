//go:build slow

package chaos

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"geomq/broker/store/storetest"
	"geomq/geo"
)

const sectorSize = 512

// fileDamages are the ways in which the damage mix changes a file. They keep its inode and modification time, as a
// failing disk does.
var fileDamages = map[string]func(t testing.TB, path string, choice int){
	"flip":     blockDamages["flipped bit"],
	"truncate": blockDamages["truncated file"],
	"remove":   blockDamages["lost file"],
	"zero": func(t testing.TB, path string, choice int) {
		editFile(t, path, func(data []byte) []byte {
			start := choice % len(data) / sectorSize * sectorSize
			clear(data[start:min(start+sectorSize, len(data))])
			return data
		})
	},
}

// filesByKind walks the data directory of a node of region, and groups the paths of its files by kindOfFile.
func filesByKind(t testing.TB, data, region string) map[string][]string {
	t.Helper()
	kinds := map[string][]string{}
	parts := map[string]geo.CommitLog{}
	for id, dir := range storetest.Parts(data) {
		parts[dir] = id
	}
	err := filepath.WalkDir(data, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return ignoreNotExist(err) // a running node removes files
		}
		name := strings.TrimPrefix(path, data+"/")
		if strings.HasSuffix(name, ".blk") && isNewestBlock(path) {
			name = filepath.Join(filepath.Dir(name), "newest.blk")
		}
		if dir, isIDs := strings.CutSuffix(filepath.Dir(path), ".ids"); parts[dir] != (geo.CommitLog{}) {
			name = parts[dir].Stream() + "/entries/segment" + filepath.Ext(path)
			if isIDs {
				name = parts[dir].Stream() + "/ids/segment" + filepath.Ext(path)
			}
		}
		kind := kindOfFile(name, region)
		kinds[kind] = append(kinds[kind], path)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return kinds
}

// isNewestBlock reports whether path is the block file that the server appends to.
func isNewestBlock(path string) bool {
	number := func(name string) int {
		n, _ := strconv.Atoi(strings.TrimSuffix(filepath.Base(name), ".blk")) // other files count as 0
		return n
	}
	files, _ := os.ReadDir(filepath.Dir(path))
	later := slices.ContainsFunc(files, func(f fs.DirEntry) bool { return number(f.Name()) > number(path) })
	return !later && filepath.Base(filepath.Dir(path)) == "msgs"
}

// variableParts replaces the parts of a path that differ between files of one kind. The rules apply in order.
var variableParts = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`^jetstream/APP/streams/`), ""},
	{regexp.MustCompile(`^jetstream/SYS/_js_/([SC])-[^/]+`), "raft/$1"},
	{regexp.MustCompile(`^jetstream/SYS/_js_/`), "raft/"},
	{regexp.MustCompile(`^store/r\d+-[0-9a-f]+`), "store/replicated"},
	{regexp.MustCompile(`/wal/[0-9a-f-]{8,}`), "/wal/N"},
	{regexp.MustCompile(`^(notes|spares)/.*`), "$1"},
	{regexp.MustCompile(`^.*/obs/[^/]+/`), "consumer/"},
	{regexp.MustCompile(`^` + Log + `@`), "log@"},
	{regexp.MustCompile(`\d+`), "N"},
}

// kindOfFile returns the kind of a file from its path in the data directory, such as log@replica/msgs/N.blk. A file
// that no rule knows is a kind of its own.
func kindOfFile(name, region string) string {
	for _, rule := range variableParts {
		name = rule.pattern.ReplaceAllString(name, rule.with)
	}
	name = strings.ReplaceAll(name, region, "origin")
	for _, other := range damageRegions {
		name = strings.ReplaceAll(name, other, "replica")
	}
	return name
}

// streamMetadata matches the kinds that every stream has. They would outnumber all others.
var streamMetadata = regexp.MustCompile(`^(?:log@|GEOMQ|KV)[^/]*/(meta\.\w+)$`)

// pickKind selects one of the kinds. Each has its own rank for a seed, so a kind that exists in only some runs of the
// seed rarely changes the result. The metadata files of all streams share one rank.
func pickKind(seed uint64, kinds []string) string {
	rank := func(kind string) string {
		family := sha256.Sum256(fmt.Append(nil, seed, streamMetadata.ReplaceAllString(kind, "$1")))
		member := sha256.Sum256(fmt.Append(nil, seed, kind))
		return string(family[:]) + string(member[:])
	}
	return slices.MaxFunc(kinds, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
}

// damageFile damages one file of the victim as planned.
func (l *damageLab) damageFile() {
	site := l.regions.site(l.t, l.victim)
	files := filesByKind(l.t, site.data, site.region)
	all := slices.Sorted(maps.Keys(files))
	kinds := slices.DeleteFunc(slices.Clone(all), func(kind string) bool { return !l.plan.allows(kind) })
	if len(kinds) == 0 {
		l.t.Skipf("%s has no file of the requested kind, only:\n%s", l.victim, strings.Join(all, "\n"))
	}
	kind := pickKind(l.result.Seed, kinds)
	l.kind = kind
	rng := rand.New(rand.NewPCG(l.result.Seed, 1))
	path := files[kind][rng.IntN(len(files[kind]))]
	info, err := os.Stat(path)
	if err != nil {
		l.t.Fatal(err)
	}
	how := l.plan.how
	if info.Size() == 0 {
		how = "remove" // an empty file has no content to damage
	}
	l.logf("damage: %s %s (kind %s, %d bytes) of %s", how, strings.TrimPrefix(path, site.data+"/"), kind, info.Size(), l.victim)
	fileDamages[how](l.t, path, rng.Int())
	l.result.Faults[how+" "+kind]++
}
