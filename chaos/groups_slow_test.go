//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/geotest"
)

// takenWithin is how long a lost region's work may lie.
const takenWithin = 10 * time.Second

// regionLoss is how a region goes while a group works, and how it comes back.
type regionLoss struct {
	options    Options
	hire       func(*labour, *testing.T, *Regions)
	lose, back func(*Regions, testing.TB, string)
	// apart says that the region's members go on meanwhile, at the same entries as those
	// of its stand-in.
	apart bool
}

// TestSlowGroupWithoutARegion: us-east is killed under load, members in each region. Its
// work goes on elsewhere, and comes home. Nothing is left out; what is worked on twice
// was acknowledged in the last second, or is no more than may be under way.
func TestSlowGroupWithoutARegion(t *testing.T) {
	groupWithoutARegion(t, regionLoss{hire: (*labour).hire, lose: (*Regions).Kill, back: (*Regions).Restart})
}

// TestSlowMembersInGoWithoutARegion: the same with client.Work, behind gateways. Only what
// was done in the last second is worked on twice, and what a member has in hand when its
// connection moves.
func TestSlowMembersInGoWithoutARegion(t *testing.T) {
	groupWithoutARegion(t, regionLoss{hire: (*labour).hireInGo, lose: (*Regions).Kill, back: (*Regions).Restart})
}

// hireInGo has client.Work work in each region, behind a gateway.
func (l *labour) hireInGo(t *testing.T, r *Regions) {
	t.Helper()
	const atOnce = 4
	l.exact, l.pending = true, 2*atOnce // in hand when a gateway takes a member elsewhere, and home
	for _, at := range l.regions {
		l.watch(t, at)
		cfg := client.WorkConfig{URL: startGateway(t, r, at.Name), Group: l.group, AtOnce: atOnce}
		go func() {
			err := client.Work(t.Context(), cfg, func(_ context.Context, e client.Received) error {
				began := time.Now()
				l.toil()
				l.note(place{e.Stream, uint64(e.Offset)}, delivery{region: at.Name, began: began})
				return nil
			})
			if t.Context().Err() == nil {
				t.Errorf("the member in %s has ended: %v", at.Name, err)
			}
		}()
	}
}

// watch notes which acknowledgements reach a region's broker, as client.Work does not
// tell its caller.
func (l *labour) watch(t *testing.T, at Region) {
	t.Helper()
	nc := connect(t, at).Conn()
	_, err := nc.Subscribe("$JS.ACK.>", func(m *nats.Msg) {
		m.Reply = m.Subject // there Metadata looks
		if about, err := m.Metadata(); err == nil && about.Consumer == l.group && string(m.Data) == "+ACK" {
			l.acked(place{about.Stream, about.Sequence.Stream})
		}
	})
	if err == nil {
		err = nc.Flush()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// acked notes that the newest work on an entry is acknowledged.
func (l *labour) acked(at place) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if deliveries := l.done[at]; len(deliveries) > 0 && deliveries[len(deliveries)-1].acked.IsZero() {
		deliveries[len(deliveries)-1].acked = time.Now()
	}
}

// ackedCount is how many entries are known to have been acknowledged.
func (l *labour) ackedCount() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, deliveries := range l.done {
		if !deliveries[0].acked.IsZero() {
			n++
		}
	}
	return n
}

// TestSlowGroupWithARegionCutOff: us-east is cut off from all others, and its members go
// on. So do those of its stand-in: what both did is counted, and nothing is left out.
// What was acknowledged more than a second before the cut, or after the return home,
// comes once.
func TestSlowGroupWithARegionCutOff(t *testing.T) {
	groupWithoutARegion(t, regionLoss{
		options: Options{CutGossip: true}, hire: (*labour).hire, lose: (*Regions).isolate, back: (*Regions).rejoin, apart: true,
	})
}

// groupWithoutARegion has us-east lost and come back while a group works.
func groupWithoutARegion(t *testing.T, how regionLoss) {
	r := StartRegions(t, how.options)
	l := boundedLabour(t, r, 30*time.Second, 200)
	how.hire(l, t, r)
	w := StartWorkload(t, r, 300, 1)
	region := l.regions[0]
	lost := stream(region.Name)
	l.await(t, 1500, region.Name, time.Time{})
	l.fallBehind(t, region.Name, 500)
	killed := time.Now()
	how.lose(r, t, region.Name)
	l.takes.Store(0)
	may := spell{from: killed.Add(-known), to: time.Now()}
	taken := l.taken(t, region.Name, killed)
	if taken > takenWithin {
		t.Errorf("the work of the lost region lay for %s", taken)
	}
	geotest.Await(t, 10*time.Second, func(ctx context.Context) error { return l.idle(ctx, lost) })
	elsewhere := l.of(lost, l.regions[1].Name, killed) + l.of(lost, l.regions[2].Name, killed)
	returned := time.Now()
	how.back(r, t, region.Name)
	geotest.Await(t, 2*time.Minute, func(ctx context.Context) error { return l.atHome(ctx, region) })
	home := time.Since(returned)
	if how.apart {
		may.to = time.Now()
	}
	l.await(t, 500, region.Name, time.Now())
	settled(t, r, w)
	entries, twice, err := l.account(t.Context(), time.Minute)
	if err != nil {
		t.Error(err)
	}
	if n := l.ackedCount(); n < entries*9/10 {
		t.Errorf("of %d entries only %d are known to be acknowledged, which is too few to judge by", entries, n)
	}
	if err := l.repeated(twice, []spell{may}); err != nil {
		t.Errorf("%v\n(us-east was lost from %s to %s)", err, killed, returned)
	}
	t.Logf("%d entries; the work was taken over after %s, %d of them done elsewhere, home %s after the return; %d worked on twice, none skipped",
		entries, taken, elsewhere, home, len(twice))
}

// await waits until a region has worked on so many of its own entries since then.
func (l *labour) await(t *testing.T, want int, region string, since time.Time) {
	t.Helper()
	geotest.Await(t, 30*time.Second, func(context.Context) error {
		if n := l.of(stream(region), region, since); n < want {
			return fmt.Errorf("%s has worked on %d of its own entries", region, n)
		}
		return nil
	})
}

// TestSlowGroupThroughFaults: regions are killed, stopped and cut off in any order, one
// at a time, while a group works. Nothing is left out, and in the end each region does
// its own work.
func TestSlowGroupThroughFaults(t *testing.T) {
	seed := geotest.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	r := StartRegions(t, Options{CutGossip: true})
	l := atWork(t, r)
	w := StartWorkload(t, r, 100, seed)
	faults := []struct {
		name       string
		lose, back func(*Regions, testing.TB, string)
	}{
		{"killed", (*Regions).Kill, (*Regions).Restart},
		{"stopped", (*Regions).Stop, (*Regions).Continue},
		{"cut off", (*Regions).isolate, (*Regions).rejoin},
	}
	var away []spell
	for range 8 {
		hit, fault := l.regions[rng.IntN(len(l.regions))].Name, faults[rng.IntN(len(faults))]
		lasts := time.Duration(1+rng.IntN(15)) * time.Second
		t.Logf("%s is %s for %s", hit, fault.name, lasts)
		lost := justNow()
		fault.lose(r, t, hit)
		after(t, lasts)
		fault.back(r, t, hit)
		lost.to = time.Now().Add(lately) // who is cut off works on, beside the others
		away = append(away, lost)
		after(t, time.Duration(rng.IntN(12))*time.Second)
	}
	settled(t, r, w)
	l.judge(t, away...)
}
