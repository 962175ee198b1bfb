package plan

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"geomq/configs"
)

const day = 24 * time.Hour

// sampleLoad returns a load whose results are easy to check.
func sampleLoad() Load {
	return Load{
		Rate: 1000, Size: 940, Regions: 3, Writers: 2, Copies: 3, RTT: 90 * time.Millisecond,
		Outage: 9 * time.Hour, CatchUp: time.Hour, Compression: 2, Price: 0.02,
	}
}

func planned(t testing.TB, l Load) *Plan {
	t.Helper()
	p, err := New(l)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPlanValues(t *testing.T) {
	p := planned(t, sampleLoad())
	for what, c := range map[string][2]float64{
		"link": {p.Link.Steady, 500_000}, "link, catching up": {p.Link.CatchUp, 5_000_000},
		"out": {p.Out.Steady, 1_000_000}, "out, one catching up": {p.Out.CatchUp, 5_500_000},
		"in": {p.In.Steady, 1_000_000}, "in, catching up": {p.In.CatchUp, 10_000_000},
		"month": {p.Month, 2 * 1e6 * 30 * 86400}, "cost": {p.Cost, 103.68},
		"retention": {p.Retention.Hours(), 15}, "disk": {float64(p.Disk), 2000 * 15 * 3600 * 1070 / 0.9}, "region": {float64(p.Region), 3 * float64(p.Disk)},
		"lost": {p.Lost, 55}, "lost after an outage": {p.LostCutOff, 1000 * 9 * 3600},
	} {
		if math.Abs(c[0]-c[1]) > 1+c[1]/1e9 && what != "cost" || math.Abs(c[0]-c[1]) > 0.01*c[1] {
			t.Errorf("%s: %g, not %g", what, c[0], c[1])
		}
	}
	if len(p.Warnings) != 0 || p.Set || p.Credit != 16<<20 {
		t.Errorf("%+v", p)
	}
}

func TestCompressedDisk(t *testing.T) {
	for compression, want := range map[float64]float64{0: 6.1, 1: 1, 3.9: 3.05} {
		l := sampleLoad()
		l.Compression = compression
		p := planned(t, l)
		if got := float64(p.Disk) / float64(p.CompressedDisk); math.Abs(got-want) > 0.01 {
			t.Errorf("with --compression %g, the disk is %.2f times smaller, not %g", compression, got, want)
		}
	}
}

func TestBusyLinkWaitsForChunks(t *testing.T) {
	l := sampleLoad()
	l.Rate, l.Compression = 50_000, 0
	if p := planned(t, l); math.Abs(p.Lost-3750) > 1 || p.Steady != chunkRatio {
		t.Errorf("%g messages are lost, and the compression is %g", p.Lost, p.Steady)
	}
}

func TestPlanYAML(t *testing.T) {
	far := sampleLoad()
	far.RTT, far.Outage, far.Size = 300*time.Millisecond, 30*time.Hour, 4096
	p := planned(t, far)
	partitioned := far
	partitioned.Queues = 4
	if got := p.YAML(partitioned, "ORDERS"); !strings.HasSuffix(got, "    queues: 4\n") {
		t.Errorf("the configuration lacks the queues:\n%s", got)
	}
	if got := p.YAML(far, "ORDERS"); got != "link: {credit: 64MiB}\nlogs:\n  - name: ORDERS\n    retention: {max_age: 47h}\n" {
		t.Errorf("%s%+v", got, p)
	}
	large := sampleLoad()
	large.Size, large.Rate, large.Outage = 3<<20, 1, 3*day
	p = planned(t, large)
	text := p.YAML(large, "FILES")
	if !strings.Contains(text, "broker: {max_payload: 8MiB}") || !strings.Contains(text, "max_age: 5d") || len(p.Warnings) != 1 {
		t.Errorf("%s%v", text, p.Warnings)
	}
	if _, err := configs.Parse([]byte("region: us-east\ndata: d\n" + strings.Replace(text, "retention:", "topics: [files.>]\n    retention:", 1))); err != nil {
		t.Error(err)
	}
}

// A plan never suggests an invalid broker.max_payload.
func TestPlanRespectsPayloadLimit(t *testing.T) {
	l := sampleLoad()
	l.Size = 7 << 20
	if text := planned(t, l).YAML(l, "FILES"); !strings.Contains(text, "broker: {max_payload: 8MiB}") {
		t.Error(text)
	}
	l.Size = 9 << 20
	if _, err := New(l); !errors.Is(err, ErrLoad) {
		t.Errorf("messages too large for any broker: %v", err)
	}
}

func TestWarnings(t *testing.T) {
	for says, change := range map[string]func(*Load){
		"too short for this outage": func(l *Load) { l.Retention = time.Hour },
		"add queues":                func(l *Load) { l.Rate = 20_000 },
		"has no replica":            func(l *Load) { l.Regions, l.Writers = 1, 1 },
		"several brokers":           func(l *Load) { l.Rate = 100_000 },
		"no credit is large enough": func(l *Load) { l.Size, l.RTT = 1<<20, 2*time.Second },
	} {
		l := sampleLoad()
		change(&l)
		if p := planned(t, l); !strings.Contains(strings.Join(p.Warnings, "\n"), says) {
			t.Errorf("%q is missing: %q", says, p.Warnings)
		}
	}
}

func TestInvalidLoad(t *testing.T) {
	l := Load{Rate: math.NaN(), Size: -1, Regions: 2, Writers: 3, RTT: -1, Outage: -1, Retention: -1, Compression: 0.5, Price: math.Inf(1)}
	_, err := New(l)
	if !errors.Is(err, ErrLoad) || strings.Count(err.Error(), "\n") != 9 {
		t.Errorf("%v", err)
	}
}

func TestRates(t *testing.T) {
	for text, want := range map[string]float64{"500": 500, "5k/s": 5000, "5K": 5000, "1.5M/s": 1.5e6, " 300/min ": 5, "7200 / h": 2} {
		if got, err := ParseRate(text); err != nil || got != want {
			t.Errorf("%q: %g, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "k", "-5", "5m", "5 MB/s", "1e9", "5/week", "5,000", "NaN"} {
		if got, err := ParseRate(text); !errors.Is(err, ErrLoad) {
			t.Errorf("%q: %g, %v", text, got, err)
		}
	}
}

func TestPlanIsMonotonicInLoad(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := sampleLoad()
		l.Rate, l.Size = rapid.Float64Range(0.001, 1e6).Draw(t, "rate"), configs.Bytes(rapid.IntRange(1, 1<<20).Draw(t, "size"))
		l.Regions = rapid.IntRange(1, 9).Draw(t, "regions")
		l.Writers, l.Outage = rapid.IntRange(1, l.Regions).Draw(t, "writers"), time.Duration(rapid.IntRange(0, 1000).Draw(t, "hours"))*time.Hour
		less, err := New(l)
		if err != nil {
			t.Fatal(err)
		}
		l.Size, l.Outage = l.Size+1, l.Outage+time.Hour
		more, err := New(l)
		if err != nil {
			t.Fatal(err)
		}
		for i, pair := range [][2]float64{
			{less.Link.CatchUp, more.Link.CatchUp}, {less.Out.Steady, more.Out.Steady}, {less.In.CatchUp, more.In.CatchUp}, {float64(less.Disk), float64(more.Disk)},
			{float64(less.Credit), float64(more.Credit)}, {less.LostCutOff, more.LostCutOff}, {less.Cost, more.Cost}, {0, less.Out.CatchUp},
		} {
			if !(pair[0] <= pair[1]) {
				t.Errorf("figure %d falls from %g to %g", i, pair[0], pair[1])
			}
		}
	})
}

func TestPlanEstimatesMemoryAndRebuild(t *testing.T) {
	l := sampleLoad()
	base := planned(t, l)
	l.Size = 100
	small := planned(t, l)
	l.Regions, l.Writers = 1, 1
	for what, c := range map[string][2]float64{
		"memory":                  {base.Memory, 391 << 20},
		"own log, small messages": {small.Rebuild.OwnSeconds, 600},
		"own log, large messages": {base.Rebuild.OwnSeconds, 1207},
		"all logs":                {base.Rebuild.AllSeconds, 2414},
		"bandwidth":               {base.Rebuild.Bandwidth, 22_365_000},
		"single region":           {planned(t, l).Rebuild.AllSeconds, 0},
	} {
		if math.Abs(c[0]-c[1]) > 1 {
			t.Errorf("%s: %g, not %g", what, c[0], c[1])
		}
	}
}

// The measurements are totals of three brokers, from the comparisons logs and groups of test/peers.
func TestIdleCostIsWithin30PercentOfMeasurements(t *testing.T) {
	for _, m := range []struct {
		logs, queues, groups int
		cores, mib           float64
	}{{1, 4, 1, 0.16, 64}, {8, 4, 8, 0.21, 178}, {25, 4, 25, 0.37, 348}, {100, 1, 100, 0.37, 345}, {1, 4, 1000, 0.39, 370}} {
		l := sampleLoad()
		l.Logs = m.logs
		l.Queues = m.queues
		l.Groups = m.groups
		idle := planned(t, l).Idle
		cores, mib := 3*idle.Cores, 3*idle.Memory/(1<<20)
		if math.Abs(cores/m.cores-1) > 0.3 || math.Abs(mib/m.mib-1) > 0.3 {
			t.Errorf("%+v: predicted %.2f cores and %.0f MiB", m, cores, mib)
		}
	}
}
