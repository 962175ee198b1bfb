package chaos

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// maxRollback is how far a power cut may roll a file back. Unsynced writes stay in the page cache until writeback.
const maxRollback = 5 * time.Second

// PowerCut simulates a simultaneous power failure in the given regions: it kills their processes and discards a random
// part of each page cache. It returns the earliest time whose writes may be lost. After Launch or Restart, a node sees
// a new boot ID. It requires Options.PowerCuts.
//
// No file is trusted. The recorder intercepts every sync of the process, so the model need not know what geomq syncs, and it
// detects a missing one. Each directory gets the names that it had at a random moment in the last five seconds, but not before its
// own last sync. Each file gets its contents of that moment or of up to five seconds earlier, but not before its own last sync. So a
// new file may be empty, and an overwrite may be undone in some sectors or in all. A WAL file or segment is either truncated, or has
// zeros in some of its unsynced sectors.
//
// JetStream relies on a journaling file system, so its directory has two more guarantees. All names there are rolled back to the
// same moment, which is not before the last sync of anything there. A file that has replaced another has its initial contents.
// With Options.StrictDirectories, a new block file still survives only if its directory, and every new one above it, was synced.
// It may have been moved since: a purge moves the newest block to a new directory, which the server does not sync.
//
// Not modelled: disks that ignore fsync, stale bytes in an appended tail, overwrites in files that are meant to be append-only, and the
// atomicity of a rename from one directory to another.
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
	s.endRecorder(t)
	rng = rand.New(rand.NewPCG(rng.Uint64(), 0)) // consume a fixed amount of the caller's randomness
	back := rollback{recorder: recorded, rng: rng, cut: at, strict: s.strict}
	if err := back.run(); err != nil {
		t.Fatalf("roll %s back: %v", s.data, err)
	}
	t.Logf("power cut in %s: %d changes undone, %d bytes lost", s.Name, back.files, back.bytes)
	for _, block := range back.unsynced {
		t.Logf("power cut in %s: the directory entry of %s was not synced", s.Name, block)
	}
	if err := reboot(s.data); err != nil {
		t.Fatal(err)
	}
}

// record makes the site's later processes run under a recorder.
func (s *site) record(t testing.TB) {
	if runtime.GOOS != "linux" {
		t.Skip("power cuts need Linux")
	}
	s.run = s.startRecorded
	t.Cleanup(func() { s.endRecorder(t) })
}

// startRecorded starts geomq. The recorder outlives a process that is killed, as its unsynced writes do.
func (s *site) startRecorded(t testing.TB, args ...string) *testkit.Process {
	t.Helper()
	if s.recorder == nil {
		s.recorder = must.Get(newRecorder(s.data))(t)
		s.recorder.group.Go(s.recorder.run)
	}
	cmd := exec.Command(testkit.Binary(t), args...)
	var process *lab.Process
	var startErr error
	stop, err := interceptSyncs(s.recorder, func() { process, startErr = lab.Run(cmd) })
	if err != nil {
		t.Fatalf("intercept syncs with seccomp: %v", err)
	}
	t.Cleanup(stop)
	must.NoError(t, startErr)
	t.Cleanup(process.Kill)
	return &testkit.Process{Process: process}
}

// endRecorder stops the recorder before the test modifies the data directory. The next launch starts a new recorder.
func (s *site) endRecorder(t testing.TB) {
	t.Helper()
	if s.recorder == nil {
		return
	}
	if err := s.recorder.end(time.Now()); err != nil {
		t.Fatalf("record %s: %v", s.data, err)
	}
	s.recorder = nil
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
