package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

const restoredText = " restored from "

// largeBody fills a chunk with three entries.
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

// blockDamages are the ways in which a disk damages a file. choice selects the position.
var blockDamages = map[string]func(t testing.TB, path string, choice int){
	"lost file": func(t testing.TB, path string, _ int) {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	},
	"truncated file": func(t testing.TB, path string, choice int) {
		editFile(t, path, func(data []byte) []byte { return data[:choice%len(data)] })
	},
	"flipped bit": func(t testing.TB, path string, choice int) {
		editFile(t, path, func(data []byte) []byte {
			data[choice/8%len(data)] ^= 1 << (choice % 8)
			return data
		})
	},
}

// editFile changes a file's content, but not its modification time.
func editFile(t testing.TB, path string, edit func([]byte) []byte) {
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

// spanEntries is the number of offsets in each of the consecutive spans that damageSpan damages.
const spanEntries = 80

// damageSpan corrupts chunks of us-east's log at a node. Of those that begin in a span of offsets, it corrupts all for "lost file", the
// second half for "truncated file", and one for "flipped bit".
func damageSpan(t testing.TB, r *Regions, node string, span int, how string) {
	t.Helper()
	data := r.site(t, node).data
	offsets := geo.Range{First: geo.Offset(span*spanEntries + 1), Last: geo.Offset((span + 1) * spanEntries)}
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
		c.Corrupt(t)
	}
}

var eastLog = geo.CommitLog{Log: Log, Queue: geo.SoleQueue, Origin: "us-east"}

// killAfterCheckpoint kills a node whose WAL cannot restore the entries of its segments.
func killAfterCheckpoint(t testing.TB, r *Regions, node string) {
	t.Helper()
	shutDown(t, r, node)
	r.Restart(t, node)
	r.Kill(t, node)
}

// shutDown stops a node cleanly.
func shutDown(t testing.TB, r *Regions, node string) {
	t.Helper()
	r.site(t, node).process.Interrupt()
	r.Kill(t, node) // records that the exit is expected
}

// An origin that was stopped cleanly loses its oldest entries, while its replica is down. It reports the hole without a
// scrubber. The replica does not take the loss for retention, and returns the entries, except a deleted one.
func TestLostOldestEntriesAreRestored(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) {
		limitSize(c)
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
	damageSpan(t, r, "us-east", 0, "lost file")
	r.Restart(t, "us-east")
	awaitCommandText(t, r, "us-east", "is missing entries for no recorded reason", true, "status")
	shutDown(t, r, "us-east")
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
	for span, name := range []string{"oldest entries", "later entries"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: limitSize})
			h := holeHistory()
			fill(t, r, h, 1, 240)
			holds(t, r, h, "eu-west", 240)
			r.Kill(t, "eu-west")
			shutDown(t, r, "us-east")
			damageSpan(t, r, "us-east", span, "lost file")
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

// A backup of a log with a hole fails, also if it reuses an earlier one, and does not replace that.
func TestBackupOfLogWithHoleFails(t *testing.T) {
	t.Parallel()
	for span, name := range []string{"oldest entries", "later entries"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := StartRegions(t, Options{Regions: []string{"us-east"}, Configure: limitSize})
			fill(t, r, holeHistory(), 1, 240)
			dir := t.TempDir()
			backUp := []string{"backup", dir, "--keep", "1", "--admin", r.admin("us-east")}
			if out, code := testkit.Run(t, backUp...); code != 0 {
				t.Fatal(out)
			}
			shutDown(t, r, "us-east")
			damageSpan(t, r, "us-east", span, "lost file")
			r.Restart(t, "us-east")
			awaitCommandText(t, r, "us-east", "is missing entries", true, "status") // a backup does not read the entries that it reuses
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
