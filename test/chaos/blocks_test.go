package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"geomq/broker"
	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

const restoredText = " restored from "

// largeBody fills a replica's block file, which is larger than those of smallBlocks, with about eighty entries.
const largeBody = 100 << 10

// awaitRepaired waits until the regions hold all n entries, and checks them.
func awaitRepaired(t *testing.T, r *Regions, h *History, n int, regions ...string) {
	t.Helper()
	testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
		var logCopies []LogCopy
		for _, region := range regions {
			logCopy, err := h.readCopyUpTo(ctx, r.site(t, region).Region, stream("us-east"), n)
			if err == nil && len(logCopy.Entries) != n {
				err = fmt.Errorf("%s holds %d entries, not %d", region, len(logCopy.Entries), n)
			}
			if err != nil {
				return fmt.Errorf("%w; links: %s", err, r.linksOf(t, region))
			}
			logCopies = append(logCopies, logCopy)
		}
		_, err := h.Evaluate(logCopies, CheckOptions{})
		return err
	})
}

// awaitCommandText waits until a command's output in a region contains text, or does not if has is false.
func awaitCommandText(t *testing.T, r *Regions, region, text string, has bool, command ...string) {
	t.Helper()
	testkit.Await(t, convergeTimeout, func(context.Context) error {
		out, _ := testkit.Run(t, append(command, "--admin", r.site(t, region).Admin)...)
		if strings.Contains(out, text) != has {
			return fmt.Errorf("geomq %s in %s has %q: %t\n%s", strings.Join(command, " "), region, text, !has, out)
		}
		return nil
	})
}

func compress(c *configs.Config) { c.Logs[0].Compress = true }

// blockDamages are the ways in which a disk damages a file. choice selects the position.
var blockDamages = map[string]func(t testing.TB, path string, choice int){
	"lost file": func(t testing.TB, path string, _ int) {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	},
	"truncated file": func(t testing.TB, path string, choice int) {
		editBlock(t, path, func(data []byte) []byte { return data[:choice%len(data)] })
	},
	"flipped bit": func(t testing.TB, path string, choice int) {
		editBlock(t, path, func(data []byte) []byte {
			data[choice/8%len(data)] ^= 1 << (choice % 8)
			return data
		})
	},
}

// editBlock changes a file's content, but not its modification time.
func editBlock(t testing.TB, path string, edit func([]byte) []byte) {
	t.Helper()
	info, statErr := os.Stat(path)
	data, err := os.ReadFile(path)
	if err = errors.Join(statErr, err); err == nil {
		err = errors.Join(os.WriteFile(path, edit(data), 0o600), os.Chtimes(path, info.ModTime(), info.ModTime()))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// fullBlocks returns a node's block files of an origin's log in ascending order, except the newest.
func fullBlocks(t testing.TB, r *Regions, node, origin string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(r.site(t, node).data, "jetstream", "APP", "streams", stream(origin), "msgs", "*.blk"))
	if err != nil {
		t.Fatal(err)
	}
	number := func(path string) int {
		n, _ := strconv.Atoi(strings.TrimSuffix(filepath.Base(path), ".blk"))
		return n
	}
	slices.SortFunc(files, func(a, b string) int { return number(a) - number(b) })
	return files[:max(len(files)-1, 0)]
}

// blockEntries is about the number of entries in a block file.
const blockEntries = 80

// damageFullBlock damages a full block file of us-east's log at a node. With the storage engine, it corrupts the chunks that begin in the
// offsets which that file would lose.
func damageFullBlock(t testing.TB, r *Regions, node string, block int, how string, choice int) {
	t.Helper()
	if !broker.UsesEngine {
		blockDamages[how](t, fullBlocks(t, r, node, "us-east")[block], choice)
		return
	}
	data := r.site(t, node).data
	offsets := geo.Range{First: geo.Offset(block*blockEntries + 1), Last: geo.Offset((block + 1) * blockEntries)}
	chunks := slices.DeleteFunc(storetest.Chunks(data, eastLog), func(c storetest.Chunk) bool { return !offsets.Contains(c.Offsets.First) })
	if len(chunks) == 0 {
		t.Fatalf("no chunk of %s begins at offsets %s", node, offsets)
	}
	switch middle := len(chunks) / 2; how {
	case "flipped bit":
		chunks = chunks[middle : middle+1]
	case "truncated file":
		chunks = chunks[middle:]
	}
	for _, c := range chunks {
		storetest.Corrupt(t, data, eastLog, c.Offsets.First)
	}
}

var eastLog = geo.CommitLog{Log: Log, Queue: geo.SoleQueue, Origin: "us-east"}

// killAfterCheckpoint kills a node whose WAL cannot restore the entries of its segments.
func killAfterCheckpoint(t testing.TB, r *Regions, node string) {
	t.Helper()
	if broker.UsesEngine {
		shutDown(t, r, node)
		r.Restart(t, node)
	}
	r.Kill(t, node)
}

// shutDown stops a node cleanly.
func shutDown(t testing.TB, r *Regions, node string) {
	t.Helper()
	r.site(t, node).process.Interrupt()
	r.Kill(t, node) // records that the exit is expected
}

// An origin that was stopped cleanly loses its oldest block file, while its replica is down. It reports the hole without a
// scrubber. The replica does not take the loss for retention, and returns the entries, except a deleted one.
func TestLostOldestBlockIsRestored(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) {
		smallBlocks(c)
		c.Scrub.Rate = 0
	}})
	h := holeHistory()
	fill(t, r, h, 1, 240)
	holds(t, r, h, "eu-west", 240)
	r.Kill(t, "eu-west")
	if out, code := testkit.Run(t, "log", "delete", stream("us-east"), "7", "--yes", "--admin", r.admin("us-east")); code != 0 {
		t.Fatal(out)
	}
	shutDown(t, r, "us-east")
	damageFullBlock(t, r, "us-east", 0, "lost file", 0)
	r.Restart(t, "us-east")
	awaitCommandText(t, r, "us-east", "is missing entries for no recorded reason", true, "status")
	shutDown(t, r, "us-east") // the index now begins after the hole
	r.Restart(t, "us-east")
	r.Restart(t, "eu-west")
	awaitCommandText(t, r, "us-east", restoredText+"eu-west", true, "events")
	awaitCommandText(t, r, "us-east", `"offsets":`, true, "events", "--json")
	verified(t, r)
	for _, region := range r.All() {
		if n := countEntries(t, r, region.Name); n != 239 {
			t.Errorf("%s holds %d entries, not 239", region.Name, n)
		}
	}
	awaitCommandText(t, r, "us-east", "is missing entries", false, "status")
}

// A purge by subject reports that missing entries may match too. Although it removes all entries around them, they do not count
// as trimmed.
func TestPurgeOfLogWithHoleIsIncomplete(t *testing.T) {
	t.Parallel()
	for block, name := range []string{"oldest file", "second file"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: smallBlocks})
			h := holeHistory()
			fill(t, r, h, 1, 240)
			holds(t, r, h, "eu-west", 240)
			r.Kill(t, "eu-west")
			shutDown(t, r, "us-east")
			damageFullBlock(t, r, "us-east", block, "lost file", 0)
			r.Restart(t, "us-east")
			purge := []string{"log", "purge", stream("us-east"), "--subject", "orders.>", "--yes", "--admin", r.admin("us-east")}
			if out, code := testkit.Run(t, purge...); code != 1 || !strings.Contains(out, "may match too") || countEntries(t, r, "us-east") > 0 {
				t.Fatalf("exit code %d, %d entries are left:\n%s", code, countEntries(t, r, "us-east"), out)
			}
			r.Restart(t, "eu-west")
			awaitCommandText(t, r, "us-east", restoredText+"eu-west", true, "events")
			if out, code := testkit.Run(t, purge...); code != 0 || countEntries(t, r, "us-east") > 0 {
				t.Fatalf("exit code %d, %d entries are left:\n%s", code, countEntries(t, r, "us-east"), out)
			}
		})
	}
}

// Retention removes files without updating the index. If a deletion then takes the log below its limit, they must not look lost.
func TestDeletionFromFullLogCausesNoDamageReport(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east"}, Configure: smallBlocks})
	h := holeHistory()
	fill(t, r, h, 1, 240)
	shutDown(t, r, "us-east") // writes the index
	r.Restart(t, "us-east")
	fill(t, r, h, 241, 600)
	if out, code := testkit.Run(t, "log", "delete", stream("us-east"), "400-590", "--yes", "--admin", r.admin("us-east")); code != 0 {
		t.Fatal(out)
	}
	r.Kill(t, "us-east")
	r.Restart(t, "us-east")
	// A purge by subject fails if the log has a hole.
	if out, code := testkit.Run(t, "log", "purge", stream("us-east"), "--subject", "orders.none", "--yes", "--admin", r.admin("us-east")); code != 0 {
		t.Error(out)
	}
}

// A backup of a log with a hole fails, also if it reuses an earlier one, and does not replace that.
func TestBackupOfLogWithHoleFails(t *testing.T) {
	t.Parallel()
	for block, name := range []string{"oldest file", "second file"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := StartRegions(t, Options{Regions: []string{"us-east"}, Configure: smallBlocks})
			fill(t, r, holeHistory(), 1, 240)
			dir := t.TempDir()
			backUp := []string{"backup", dir, "--keep", "1", "--admin", r.admin("us-east")}
			if out, code := testkit.Run(t, backUp...); code != 0 {
				t.Fatal(out)
			}
			shutDown(t, r, "us-east")
			damageFullBlock(t, r, "us-east", block, "lost file", 0)
			r.Restart(t, "us-east")
			if broker.UsesEngine { // a backup does not read the entries that it reuses
				awaitCommandText(t, r, "us-east", "is missing entries", true, "status")
			}
			const report = "were missing when the backup was made"
			for _, command := range [][]string{backUp, {"restore", dir, filepath.Join(t.TempDir(), "copy")}} {
				if out, code := testkit.Run(t, command...); code != 1 || !strings.Contains(out, report) {
					t.Errorf("%s exits with %d:\n%s", command[0], code, out)
				}
			}
			if indexes, err := os.ReadDir(filepath.Join(dir, "backups")); len(indexes) != 2 {
				t.Errorf("%d backups are left (%v)", len(indexes), err)
			}
		})
	}
}

// countEntries returns the number of entries in a region's copy of us-east's log.
func countEntries(t *testing.T, r *Regions, region string) int {
	t.Helper()
	logCopy, err := NewHistory().ReadCopy(t.Context(), r.site(t, region).Region, stream("us-east"))
	if err != nil {
		t.Fatal(err)
	}
	return len(logCopy.Entries)
}
