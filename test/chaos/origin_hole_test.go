package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

// A power cut may truncate an older block file while a newer one survives, which leaves a hole in the log. The size
// limit in smallBlocks makes JetStream use its smallest blocks, each holding about ninety entries of holeBody bytes.
// The storage engine has as many of them in a chunk.
const holeKey = "hole-%d"

var holeBody, holeRetention = func() (int, configs.Bytes) {
	if broker.UsesEngine {
		return 2850, 1_150_000
	}
	return 250, 127_000
}()

func smallBlocks(c *configs.Config) { c.Logs[0].Retention.MaxBytes = holeRetention }

// wholeLogs is like smallBlocks, and makes nodes rebuild a log instead of repairing its blocks.
func wholeLogs(c *configs.Config) {
	smallBlocks(c)
	c.Broker.RebuildWholeLogs = true
}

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

// punchHole simulates a power cut in us-east that loses only the end of the log's first block file and its index.
func punchHole(t *testing.T, r *Regions, h *History) {
	t.Helper()
	killAfterCheckpoint(t, r, "us-east")
	data := r.site(t, "us-east").data
	if broker.UsesEngine {
		storetest.Corrupt(t, data, eastLog, 1)
	} else {
		truncateOldestBlock(t, data)
	}
	if err := reboot(data); err != nil {
		t.Fatal(err)
	}
	h.RecordDiskLoss("us-east", time.Time{})
}

func truncateOldestBlock(t *testing.T, data string) {
	t.Helper()
	msgs := filepath.Join(data, "jetstream", "APP", "streams", stream("us-east"), "msgs")
	blocks, err := filepath.Glob(filepath.Join(msgs, "*.blk"))
	if err != nil || len(blocks) < 3 {
		t.Fatalf("the log has the blocks %v: %v", blocks, err)
	}
	oldest := filepath.Join(msgs, "1.blk")
	info, err := os.Stat(oldest)
	if err == nil {
		err = os.Truncate(oldest, info.Size()/2)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := ignoreNotExist(os.Remove(filepath.Join(msgs, "index.db"))); err != nil {
		t.Fatal(err)
	}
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
	r := StartRegions(t, Options{Configure: smallBlocks})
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

// The replica can fill the hole but is missing the origin's tail, which is appended again after the rebuild.
func TestRebuiltOriginKeepsUnreplicatedTail(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: wholeLogs})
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
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: smallBlocks})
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

// The origin is killed twice during its rebuild, with the same final result.
func TestOriginKilledDuringRebuild(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store rebuilds an origin because of a hole")
	}
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) { c.Broker.RebuildWholeLogs = true }})
	h := holeHistory()
	// The entries fill three block files of the default size, and take many frames, so that the rebuild can be seen in progress.
	const size = 100_000
	fillWith(t, r, h, 1, 180, size)
	holds(t, r, h, "eu-west", 180)
	r.Kill(t, "eu-west")
	fillWith(t, r, h, 181, 240, size)
	punchHole(t, r, h)
	r.Rate(t, "eu-west", "us-east", 5*size)
	r.Rate(t, "us-east", "eu-west", 5*size)
	r.Launch(t, "us-east")
	r.Restart(t, "eu-west")
	js := connect(t, r.site(t, "us-east").Region)
	for range 2 {
		testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second) // there may be no response during the rebuild
			defer cancel()
			s, err := js.Stream(ctx, stream("us-east"))
			if err != nil {
				return err
			}
			if n := s.CachedInfo().State.Msgs; n == 0 || n > 175 {
				return fmt.Errorf("us-east holds %d entries", n)
			}
			return nil
		})
		r.Kill(t, "us-east")
		r.Launch(t, "us-east")
	}
	r.Rate(t, "eu-west", "us-east", 0)
	r.Rate(t, "us-east", "eu-west", 0)
	r.site(t, "us-east").awaitReady(t)
	fill(t, r, h, 241, 250)
	if a := awaitEqual(t, r, h, 250, nil); a.Lost.Len() > 0 {
		t.Errorf("%+v", a)
	}
}

// The region that can fill the hole is down. The log opens with the hole and reports it, and is repaired when the
// region returns.
func TestHoleRemainsWhileReplicaIsDown(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: smallBlocks})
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
