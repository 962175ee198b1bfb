package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logstore"
	"geomq/configs"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// After a power cut, an origin's log is shorter than its replica, and fire-and-forget publishers connect as soon as the
// port opens. The origin must first recover the tail from the replica, or it would reuse offsets that were already
// read.
func TestOriginRecoversTailFromReplica(t *testing.T) {
	parallel.Long(t)
	seed := testkit.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, PowerCuts: true, Configure: flushAsync})
	work := runningGroup(t, r)
	load := StartWorkload(t, r, 400, seed, "us-east")
	reached(t, load, "eu-west", "us-east", 100)
	lost := outageNow()
	since := powerCutLosingTail(t, r, load, rng, "us-east", "eu-west")
	lost.to = time.Now().Add(ackSyncDelay)
	left := r.InspectDisk(t, "us-east", load.Histories)["us-east"]
	ahead := load.mustEnd(t, "eu-west", "us-east")
	if end := lastOf(left); end >= ahead {
		t.Fatalf("us-east ends at %d after the power cut and eu-west at %d: the replica is not ahead", end, ahead)
	}
	t.Logf("us-east has %d entries left, eu-west %d", lastOf(left), ahead)
	load.RecordDiskLoss("us-east", since)
	stop := hammer(t, r.All()[0], load.Histories["us-east"])
	r.Restart(t, "us-east")
	reached(t, load, "eu-west", "us-east", ahead+100)
	stop()
	account := checkConverged(t, r, load)
	work.check(t, lost)
	if account.Ledger > 0 {
		t.Errorf("%d entries were moved to the ledger instead of being recovered from the replica", account.Ledger)
	}
}

// A node holds the members of the groups in its files until it knows their positions. If a power cut removed a group from
// those files, its cursor would repeat processed messages while the origin fetches them back.
func TestGroupDefinitionsSurviveAPowerCut(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	r := StartRegions(t, Options{Regions: []string{"us-east"}, PowerCuts: true})
	isSaved := func(group string) error {
		for _, file := range []string{"groups.json", "groups.journal"} {
			text, _ := os.ReadFile(filepath.Join(r.site(t, "us-east").data, file)) // it may not exist
			if strings.Contains(string(text), `"`+group+`"`) {
				return nil
			}
		}
		return fmt.Errorf("no file has the group %s", group)
	}
	// The first group is saved in a snapshot, and the second in the journal. The third shows that this save has ended.
	groups := []string{"AUDIT", "BILLING", "MAIL"}
	for _, group := range groups {
		if out, code := testkit.Run(t, "group", "create", group, "--topic", Topic, "--yes", "--admin", r.admin("us-east")); code != 0 {
			t.Fatal(out)
		}
		testkit.Await(t, convergeTimeout, func(context.Context) error { return isSaved(group) })
	}
	r.PowerCut(t, rng, "us-east")
	for _, group := range groups[:2] {
		if err := isSaved(group); err != nil {
			t.Errorf("I6: %v", err)
		}
	}
}

// powerCutLosingTail is PowerCut, except that the origin always loses entries that the replica has.
func powerCutLosingTail(t *testing.T, r *Regions, load *Workload, rng *rand.Rand, origin, replica string) (since time.Time) {
	t.Helper()
	measured := time.Now()
	loseTail := markTail(t, r.site(t, origin))
	var end uint64 // read after the files, so those cover no later offset
	testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
		end, err = load.end(ctx, origin, origin)
		return err
	})
	reached(t, load, replica, origin, end+50)
	since = r.PowerCut(t, rng, origin)
	loseTail()
	if measured.Before(since) {
		return measured
	}
	return since
}

// markTail returns a function that removes, after a power cut, everything that a broker stores in the WAL of its single copies from
// now on. PowerCut alone may lose nothing of a log with flush: async, which is synced within a fraction of a second.
func markTail(t *testing.T, s *site) (lose func()) {
	t.Helper()
	revertMark := saveWALFiles(t, s, "synced") // first, so that it claims no record that is not saved
	revertRecords := saveWALFiles(t, s, "*.wal")
	return func() {
		revertMark()
		revertRecords()
	}
}

// saveWALFiles returns a function that reverts the matching files of that WAL to their current contents. It empties newer ones.
func saveWALFiles(t *testing.T, s *site, pattern string) (revert func()) {
	t.Helper()
	pattern = filepath.Join(logstore.Dir(s.data), "local", "wal", pattern)
	saved := map[string][]byte{}
	for _, path := range must.Get(filepath.Glob(pattern))(t) {
		saved[path], _ = os.ReadFile(path) // a checkpoint may have removed it
	}
	return func() {
		for _, path := range must.Get(filepath.Glob(pattern))(t) {
			must.NoError(t, os.WriteFile(path, saved[path], 0o600))
		}
	}
}

// hammer publishes to a region's log on several connections, without waiting for acknowledgements, until stop is
// called.
func hammer(t *testing.T, region Region, history *History) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var publishers sync.WaitGroup
	for i := range 4 {
		nc, err := nats.Connect(region.NATS, nats.MaxReconnects(-1), nats.ReconnectWait(time.Millisecond), nats.ReconnectJitter(0, 0),
			nats.RetryOnFailedConnect(true), nats.ReconnectBufSize(-1), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		publishers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ { // these keys are exempt from the order check
				m := nats.NewMsg(fmt.Sprintf("orders.door.%d", i))
				id := fmt.Sprintf("door%dx%d", i, n)
				m.Header.Set(nats.MsgIdHdr, id)
				m.Data = []byte(id)
				history.Sent(history.name(id))
				_ = nc.PublishMsg(m) // dropped while the server is down
				select {
				case <-time.After(time.Millisecond):
				case <-ctx.Done():
				}
			}
		})
	}
	return func() {
		cancel()
		publishers.Wait()
	}
}

// An origin that lost its disk recovers its log from the replicas. Its last messages may be lost, which is reported as
// an estimate, not as a bound.
func TestWipedOriginRecoversFromReplicas(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Configure: fastFailback})
	work := runningGroup(t, r)
	load := StartWorkload(t, r, 400, testkit.Seed(t))
	reached(t, load, "eu-west", "us-east", 300)
	awaitRate(t, r, "eu-west", "us-east")
	lost := outageNow()
	r.Kill(t, "us-east")
	lossEstimated(t, r, "eu-west", "us-east")
	r.Wipe(t, "us-east")
	load.RecordDiskLoss("us-east", time.Time{})
	r.Restart(t, "us-east")
	reached(t, load, "ap-south", "us-east", 1500)
	recorded(t, r, "eu-west", control.LogEpoch, "ORDERS@us-east continues .* received its last heartbeat, at .* about [0-9]+ entries of its last [0-9.]+ s may be missing")
	checkConverged(t, r, load)
	work.check(t, lost)
}

// awaitRate waits until a heartbeat of origin has reported its message rate to a replica. Without
// a rate, the estimate of what is lost with the origin is zero.
func awaitRate(t *testing.T, r *Regions, replica, origin string) {
	t.Helper()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		s, err := nodeAt(t, r, replica).Status(ctx, api.ScopeLocal)
		for _, l := range s.Links {
			if l.Stream == stream(origin) && l.OriginHeard != nil && l.OriginHeard.UnheardEntries > 0 {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("%s does not know the message rate of %s", replica, origin))
	})
}

// lossEstimated waits until the node at reports a loss estimate for a region that died under load.
func lossEstimated(t *testing.T, r *Regions, at, lost string) {
	t.Helper()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		s, err := nodeAt(t, r, at).Status(ctx, api.ScopeAll)
		for _, v := range s.Verdict.Regions {
			if string(v.Region) == lost && v.Estimated && v.Entries > 0 && strings.Contains(v.Text, "about") {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("%s assesses the loss of %s as %+v", at, lost, s.Verdict.Regions))
	})
}

// recorded waits until the node at has an event whose text matches pattern.
func recorded(t *testing.T, r *Regions, at string, kind control.Kind, pattern string) {
	t.Helper()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		page, err := nodeAt(t, r, at).Events(ctx, api.EventQuery{Kinds: []string{string(kind)}, Limit: 1000})
		var texts []string
		for _, e := range page.Events {
			if regexp.MustCompile(pattern).MatchString(e.Text) {
				return nil
			}
			texts = append(texts, e.Text)
		}
		return errors.Join(err, fmt.Errorf("no event is like %q: %q", pattern, texts))
	})
}

func nodeAt(t *testing.T, r *Regions, at string) *apiclient.Client {
	t.Helper()
	c, err := apiclient.NewSecureClient(r.admin(at), r.sites[0].Secure)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// All regions lose power. By default, no acknowledged message is lost. With flush: async, every message that survives on any
// disk must be kept. Acknowledged messages on no disk are counted, and their offsets are not reused.
func TestPowerCutOfAllMachines(t *testing.T) {
	t.Parallel()
	t.Run("default", func(t *testing.T) { allRegionsLosePower(t, false) })
	t.Run("flush async", func(t *testing.T) { allRegionsLosePower(t, true) })
}

func allRegionsLosePower(t *testing.T, async bool) {
	t.Parallel()
	seed := testkit.Seed(t)
	r := StartRegions(t, Options{PowerCuts: true, Configure: func(c *configs.Config) {
		fastFailback(c)
		if async {
			flushAsync(c)
		}
	}})
	work := runningGroup(t, r)
	load := StartWorkload(t, r, 400, seed)
	reached(t, load, "ap-south", "us-east", 300)
	names := []string{"us-east", "eu-west", "ap-south"}
	lost := outage{from: r.PowerCut(t, rand.New(rand.NewPCG(seed, 0)), names...)} // group acknowledgements are lost too
	lost.to = time.Now()
	if async {
		for _, name := range names {
			load.RecordSurvivors(name, r.InspectDisk(t, name, load.Histories))
		}
	}
	for _, name := range names {
		r.Launch(t, name)
	}
	for _, name := range names {
		r.site(t, name).awaitReady(t)
	}
	checkConverged(t, r, load)
	work.check(t, lost)
}

// An origin loses its tail while one of three regions is unreachable. The log eventually opens without that region,
// beyond any offset that it can hold. When the region returns, it republishes its extra entries from its ledger.
func TestOriginOpensWithoutUnreachableReplica(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	r := StartRegions(t, Options{PowerCuts: true, Configure: fastFailback})
	work := runningGroup(t, r)
	load := StartWorkload(t, r, 400, seed, "us-east")
	reached(t, load, "ap-south", "us-east", 200)
	image := r.Image(t, "us-east")
	reached(t, load, "eu-west", "us-east", 400)
	lost := outageNow()                      // eu-west also stops receiving group acknowledgements
	r.Cut(t, "us-east", "eu-west", CutReset) // eu-west has less than ap-south from here on
	r.Cut(t, "ap-south", "eu-west", CutReset)
	reached(t, load, "ap-south", "us-east", 600)
	r.Kill(t, "us-east")
	r.Kill(t, "ap-south") // ahead, and unreachable
	lost.to = time.Now()
	r.Heal(t, "us-east", "eu-west")
	r.Heal(t, "ap-south", "eu-west")
	r.RestoreImage(t, "us-east", image)
	load.RecordDiskLoss("us-east", image.Taken)
	r.Restart(t, "us-east")
	reached(t, load, "eu-west", "us-east", 12_500) // beyond the margin
	r.Restart(t, "ap-south")
	account := checkConverged(t, r, load)
	if account.Ledger == 0 {
		t.Error("the entries that only ap-south had are in no ledger")
	}
	testkit.Await(t, convergeTimeout, func(context.Context) error {
		records, err := r.ledger(t, "ap-south")
		if err != nil {
			return err
		}
		if slices.ContainsFunc(records, func(r api.LedgerRecord) bool { return r.Log == stream("us-east") && !r.Automatic }) {
			t.Fatalf("orphans wait for an operator: %+v", records)
		}
		return checkRepublished(records)
	})
	work.check(t, lost)
}

// reached waits until a region's copy of the log of origin reaches offset. It then throttles the producers until the
// next call, because the steps in between take most of the time.
func reached(t *testing.T, load *Workload, region, origin string, offset uint64) {
	t.Helper()
	load.throttled.Store(false)
	defer load.throttled.Store(true)
	testkit.Await(t, 3*time.Minute, func(ctx context.Context) error {
		end, err := load.end(ctx, region, origin)
		if err == nil && end < offset {
			err = fmt.Errorf("%s in %s ends at %d and not at %d yet", stream(origin), region, end, offset)
		}
		return err
	})
}

func lastOf(h LogCopy) uint64 {
	if len(h.Entries) == 0 {
		return 0
	}
	return h.Entries[len(h.Entries)-1].Offset
}
