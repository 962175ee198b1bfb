package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

const (
	// holeKey is the format of the IDs that fill publishes.
	holeKey = "hole-%d"
	// holeBody fills a chunk with about ninety entries.
	holeBody = 2850
)

// limitSize makes the log retain about 400 entries of holeBody bytes. Damage must not be mistaken for its effect.
func limitSize(c *configs.Config) { c.Logs[0].Retention.MaxBytes = 1_150_000 }

// fill publishes the entries from first to last at us-east.
func fill(t *testing.T, r *Regions, h *History, first, last int) {
	t.Helper()
	fillWith(t, r, h, first, last, holeBody)
}

// fillWith is like fill, with bodies of the given size.
func fillWith(t *testing.T, r *Regions, h *History, first, last, size int) {
	t.Helper()
	fillAt(t, r.site(t, "us-east").Region, h, first, last, size)
}

// fillAt is like fillWith, at any node of us-east.
func fillAt(t *testing.T, node Region, h *History, first, last, size int) {
	t.Helper()
	js := connect(t, node)
	bodies := rand.NewChaCha8([32]byte{byte(first), byte(first >> 8)})
	for i := first; i <= last; i++ {
		m := nats.NewMsg("orders.created.1")
		m.Data = make([]byte, size)
		bodies.Read(m.Data) // incompressible
		key := fmt.Sprintf(holeKey, i)
		m.Header.Set(nats.MsgIdHdr, key)
		h.Sent(key)
		ack, err := js.PublishMsg(t.Context(), m)
		if err != nil {
			t.Fatal(err)
		}
		h.Acked(key, ack.Sequence)
	}
}

// punchHole simulates a power cut in us-east after which only the log's first chunk is corrupt.
func punchHole(t *testing.T, r *Regions, h *History) {
	t.Helper()
	killAfterCheckpoint(t, r, "us-east")
	data := r.site(t, "us-east").data
	storetest.Corrupt(t, data, eastLog, 1)
	if err := reboot(data); err != nil {
		t.Fatal(err)
	}
	h.RecordDiskLoss("us-east", time.Time{})
}

// awaitEqual waits until every region holds the same n entries, and checks them.
func awaitEqual(t *testing.T, r *Regions, h *History, n int, holes geo.Ranges) LossSummary {
	t.Helper()
	var account LossSummary
	testkit.Await(t, 40*time.Second, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		var logCopies []LogCopy
		for _, region := range r.All() {
			logCopy, err := h.readCopyUpTo(ctx, region, stream("us-east"), n)
			if err == nil && len(logCopy.Entries) != n {
				err = fmt.Errorf("%s holds %d entries, not %d", region.Name, len(logCopy.Entries), n)
			}
			if err != nil {
				return fmt.Errorf("%w; links: %s", err, r.linksOf(t, region.Name))
			}
			if len(logCopy.Epochs) < 2 {
				return fmt.Errorf("the epochs are %s in %s", logCopy.Epochs, region.Name)
			}
			logCopies = append(logCopies, logCopy)
		}
		var err error
		account, err = h.Evaluate(logCopies, CheckOptions{Holes: holes, Ledger: r.ledgers(t)["us-east"]})
		return err
	})
	verified(t, r)
	return account
}

func (r *Regions) linksOf(t *testing.T, region string) string {
	var texts []string
	links, _ := r.Links(t, region)
	for _, l := range links {
		texts = append(texts, fmt.Sprintf("%s from %s: %s %s %s", l.Origin, l.From, l.State, l.Cause, l.Reason))
	}
	return strings.Join(texts, "; ")
}

func holeHistory() *History {
	h := NewHistory()
	h.Origin = "us-east"
	return h
}

// The replicas are complete, so the origin fetches the missing entries and continues in a new epoch without loss.
func TestOriginWithHoleIsRepairedFromReplicas(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Configure: limitSize})
	h := holeHistory()
	fill(t, r, h, 1, 240)
	for _, region := range r.All() {
		holds(t, r, h, region.Name, 240)
	}
	punchHole(t, r, h)
	r.Restart(t, "us-east")
	fill(t, r, h, 241, 260)
	if a := awaitEqual(t, r, h, 260, nil); a.Lost.Len() > 0 || a.Ledger > 0 {
		t.Errorf("%+v", a)
	}
}

// The replica can fill the hole but is missing the origin's tail, which the repair keeps.
func TestRepairedOriginKeepsUnreplicatedTail(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: limitSize})
	h := holeHistory()
	fill(t, r, h, 1, 150)
	holds(t, r, h, "eu-west", 150)
	r.Kill(t, "eu-west")
	fill(t, r, h, 151, 260)
	punchHole(t, r, h)
	r.Launch(t, "us-east")
	r.Restart(t, "eu-west")
	r.site(t, "us-east").awaitReady(t)
	fill(t, r, h, 261, 270)
	if a := awaitEqual(t, r, h, 270, nil); a.Lost.Len() > 0 {
		t.Errorf("%+v", a)
	}
}

// No region can fill the hole. The loss is recorded and reported, and replication continues.
func TestUnrecoverableHoleIsReported(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: limitSize})
	h := holeHistory()
	fill(t, r, h, 1, 10)
	holds(t, r, h, "eu-west", 10)
	r.Kill(t, "eu-west")
	fill(t, r, h, 11, 240)
	punchHole(t, r, h)
	r.Launch(t, "us-east")
	r.Restart(t, "eu-west")
	r.site(t, "us-east").awaitReady(t)
	logCopy, err := holeHistory().ReadCopy(t.Context(), r.site(t, "us-east").Region, stream("us-east"))
	if err != nil {
		t.Fatal(err)
	}
	left := map[uint64]bool{}
	for _, e := range logCopy.Entries {
		left[e.Offset] = true
	}
	var lostOffsets []uint64
	for o := uint64(1); o <= 240; o++ {
		if !left[o] {
			lostOffsets = append(lostOffsets, o)
		}
	}
	if len(lostOffsets) == 0 {
		t.Fatal("the disk has no hole")
	}
	holes := ranges(lostOffsets)
	fill(t, r, h, 241, 250)
	account := awaitEqual(t, r, h, 250-len(lostOffsets), holes)
	if account.Lost.Len() != uint64(len(lostOffsets)) {
		t.Errorf("I8: %d messages were lost, but %d are counted", len(lostOffsets), account.Lost.Len())
	}
	out, _ := testkit.Run(t, "events", "--admin", r.All()[0].Admin)
	if reported := parseReportedLoss(out)["us-east"]; !slices.Equal(reported, holes) {
		t.Errorf("I5: events report %v, but %v were lost:\n%s", reported, holes, out)
	}
}

// The region that can fill the hole is down. The log opens with the hole and reports it, and is repaired when the
// region returns.
func TestHoleRemainsWhileReplicaIsDown(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: limitSize})
	h := holeHistory()
	fill(t, r, h, 1, 240)
	holds(t, r, h, "eu-west", 240)
	r.Kill(t, "eu-west")
	punchHole(t, r, h)
	r.Restart(t, "us-east")
	fill(t, r, h, 241, 245)
	out, _ := testkit.Run(t, "status", "--admin", r.All()[0].Admin)
	if !strings.Contains(out, "are missing") || !strings.Contains(out, "eu-west") {
		t.Errorf("the status does not report the hole:\n%s", out)
	}
	r.Restart(t, "eu-west")
	fill(t, r, h, 246, 250)
	if a := awaitEqual(t, r, h, 250, nil); a.Lost.Len() > 0 {
		t.Errorf("%+v", a)
	}
}
