package chaos

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// TestKill kills all regions at once while about 1,000 events a second are imported. Every
// acknowledged event must be in every region once, in order and at its acknowledged offset, and no
// region may ever have served another entry at that offset.
func TestKill(t *testing.T) {
	t.Parallel()
	const kills, events = 2, 2000
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))

	d := StartDev(t, t.TempDir())
	h := NewHistory()
	h.Key = lineOf
	watching, stopWatching := context.WithCancel(t.Context())
	defer stopWatching()
	for _, r := range d.Regions[1:] {
		go h.Observe(watching, r, "ORDERS@us-east")
	}

	acks := filepath.Join(t.TempDir(), "acks")
	importing := startImport(t, d, acks, testkit.Events(t, events))
	share := time.Duration(events) * time.Millisecond / time.Duration(kills+1)
	testkit.Await(t, time.Minute, func(context.Context) error { // the import exits if its first connection fails
		if info, err := os.Stat(acks); err != nil || info.Size() == 0 {
			return fmt.Errorf("nothing is imported yet, %v", err)
		}
		return nil
	})
	for range kills {
		select {
		case <-time.After(share/2 + time.Duration(rng.Int64N(int64(share)))):
		case <-importing.Done():
		}
		d.Process.Kill()
		d.Restart(t)
	}
	if importing.Wait(t, 3*time.Minute); importing.ExitCode() != 0 {
		t.Fatalf("the import failed:\n%s", importing.Output())
	}

	d.Verify(t, time.Minute)
	f, err := os.Open(acks)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := h.ReadAcks(f); err != nil {
		t.Fatal(err)
	}
	var logCopies []LogCopy
	for _, r := range d.Regions {
		testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
			logCopy, err := h.readCopyUpTo(ctx, r, "ORDERS@us-east", events)
			if err == nil && len(logCopy.Entries) < events {
				err = fmt.Errorf("%s holds %d of %d", r.Name, len(logCopy.Entries), events)
			}
			if err == nil {
				logCopies = append(logCopies, logCopy)
			}
			return err
		})
	}
	if got := h.AckCount(); got != events {
		t.Errorf("%d events were acknowledged, want %d", got, events)
	}
	if err := h.Check(logCopies, positionOf); err != nil {
		t.Error(err)
	}
	t.Logf("%d kills, %d events acknowledged, %d offsets watched in %d regions", kills, h.AckCount(), h.SeenCount(), len(logCopies))
}

// startImport runs `geomq import -`, fed at a steady rate.
func startImport(t *testing.T, d *Dev, acks string, events []testkit.Event) *testkit.Process {
	t.Helper()
	cmd := exec.Command(testkit.Binary(t), "import", "-", "--topic", "orders.created", "--key", "page",
		"--nats", d.Region(t, "us-east").NATS, "--ack-log", acks, "--quiet")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	p := testkit.StartCommand(t, cmd)
	go feed(in, events)
	return p
}

// feed writes ten events every ten milliseconds. It stops on a broken pipe, whose cause the import's exit status
// reports.
func feed(in io.WriteCloser, events []testkit.Event) {
	defer in.Close()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for i, e := range events {
		if i%10 == 0 {
			<-ticker.C
		}
		if _, err := in.Write(append(e.Body, '\n')); err != nil {
			return
		}
	}
}
