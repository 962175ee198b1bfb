package chaos

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
)

// maxRollback is how far a power cut may roll a file back. Writes that JetStream has not synced stay in the page cache
// until writeback.
const maxRollback = 5 * time.Second

// PowerCut simulates a simultaneous power failure in the given regions: it kills their processes and discards a random
// part of each page cache. It returns the earliest time whose writes may be lost. After Launch or Restart, a node sees
// a new boot ID. It requires Options.PowerCuts.
//
// JetStream appends to block files, replaces other files, and syncs neither until its sync interval has passed.
// Directory entries are therefore rolled back to a single moment in the last five seconds, because the file system
// journal keeps their order. Each file has its contents of that moment or of up to five seconds earlier, because files
// are written back in any order. A new file may be empty.
//
// Synced data survives. Linux 6.5 and later report how much of a file is on disk (cachestat), so the model need not
// know what geomq syncs, and it detects a missing fsync. As in a journaling file system, an fsync also persists all
// earlier directory entries. The kernel does not report whether a rename is durable, so the names of geomq's own files
// and of its synchronously flushed streams are assumed to be. Without cachestat, so are their contents and all logs
// with `flush: sync`.
//
// With Options.StrictDirectories, the fsync of a file does not make its name durable: a new block file survives only if
// its directory, and every new directory above it, was synced.
//
// Not modelled: disks that ignore fsync, out-of-order writeback within a file (which leaves zeros or stale bytes),
// in-place modifications, and directories that outlive their files.
func (r *Regions) PowerCut(t testing.TB, rng *rand.Rand, regions ...string) (since time.Time) {
	t.Helper()
	at := time.Now()
	for _, name := range regions {
		r.Kill(t, name)
	}
	since = at
	for _, name := range regions {
		if s := r.site(t, name); s.recorder != nil {
			since = slices.MinFunc([]time.Time{since, s.recorder.lastScanBefore(at.Add(-2 * maxRollback))}, time.Time.Compare)
		}
		r.site(t, name).losePower(t, rng, at)
	}
	t.Logf("power cut at %s; writes before %s are on disk", at.UTC().Format(timeLayout), since.UTC().Format(timeLayout))
	return since
}

func (s *site) losePower(t testing.TB, rng *rand.Rand, at time.Time) {
	t.Helper()
	recorded := s.recorder
	if recorded == nil {
		t.Fatalf("%s is not being recorded: set Options.PowerCuts", s.Name)
	}
	recorded.scan(time.Now())
	s.endRecorder(t)
	var unlinked []string
	if s.trace != nil {
		var sizes map[string]int64
		unlinked, sizes = s.trace.replay(t, s.process.Cmd.Process.Pid)
		recorded.noteSynced(sizes)
	}
	rng = rand.New(rand.NewPCG(rng.Uint64(), 0)) // consume a fixed amount of the caller's randomness
	names := at.Add(-time.Duration(rng.Int64N(int64(maxRollback))))
	taken, err := recorded.rollBack(rng, names, s.durable)
	if err != nil {
		t.Fatalf("roll %s back by %s: %v", s.data, at.Sub(names), err)
	}
	t.Logf("power cut in %s: %d files are older or shorter, %d bytes of blocks lost", s.Name, taken.files, taken.bytes)
	for _, block := range unlinked {
		t.Logf("power cut in %s: the directory entry of %s was not synced", s.Name, recorded.relative(block))
		if err := ignoreNotExist(os.Remove(block)); err != nil {
			t.Fatal(err)
		}
	}
	if err := reboot(s.data); err != nil {
		t.Fatal(err)
	}
}

// endRecorder stops the recorder before the test modifies the data directory. The next launch starts a new recorder.
func (s *site) endRecorder(t testing.TB) {
	t.Helper()
	if s.recorder == nil {
		return
	}
	if err := s.recorder.end(); err != nil {
		t.Fatalf("record %s: %v", s.data, err)
	}
	s.recorder = nil
}

// durable reports whether geomq syncs the file and its directory before relying on it.
func (s *site) durable(path string) bool {
	if s.flushed && !slices.ContainsFunc(s.lazy, func(log string) bool { return strings.Contains(path, log) }) {
		return true
	}
	broker, below, found := strings.Cut(path, "jetstream"+string(filepath.Separator))
	if !found || broker != "" {
		return true
	}
	return slices.ContainsFunc(strings.Split(below, string(filepath.Separator)), flushedStream)
}

// flushedStream reports whether stream holds geomq's own records, which are flushed before they take effect. Seals are
// not flushed, because they can be recomputed.
func flushedStream(stream string) bool {
	return strings.HasPrefix(stream, "GEOMQ") && !strings.HasPrefix(stream, "GEOMQ-SEALS")
}

// bootID is the file that identifies the current boot on Linux.
const bootID = "/proc/sys/kernel/random/boot_id"

// reboot replaces the boot ID wherever geomq has stored it, so that the next start looks like one after a host reboot.
func reboot(data string) error {
	text, err := os.ReadFile(bootID)
	if err != nil {
		return ignoreNotExist(err) // the system has no boot ID
	}
	boot := bytes.TrimSpace(text)
	return filepath.WalkDir(data, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		return replace(path, boot, []byte(uuid.NewString()))
	})
}

// replace replaces old with fresh in a small file, keeping its inode.
func replace(path string, old, fresh []byte) error {
	const small = 64 << 10
	info, err := os.Stat(path)
	if err != nil || info.Size() > small {
		return err
	}
	text, err := os.ReadFile(path)
	if err != nil || !bytes.Contains(text, old) {
		return err
	}
	return os.WriteFile(path, fixChecksum(text, bytes.ReplaceAll(text, old, fresh)), info.Mode())
}

// fixChecksum recomputes the checksum of changed if text had one: a first line with the hexadecimal CRC-32C of the
// rest.
func fixChecksum(text, changed []byte) []byte {
	sum := func(body []byte) string {
		return fmt.Sprintf("%08x", crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	}
	first, body, found := bytes.Cut(text, []byte("\n"))
	if !found || sum(body) != string(first) {
		return changed
	}
	body = changed[len(first)+1:]
	return append([]byte(sum(body)+"\n"), body...)
}
