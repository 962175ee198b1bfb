package alerts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
)

// deployment simulates three single-node regions in fake time. Regions in cut are partitioned from the others.
type deployment struct {
	sync.Mutex // held by the test except while time passes

	began  time.Time
	nodes  map[geo.Region]*Watcher
	stop   map[geo.Region]func()
	cut    map[geo.Region]bool
	lost   map[geo.Region]bool  // declared down by a majority
	full   map[geo.Region]bool  // disks
	risk   api.RegionAssessment // assessment of us-east
	logs   []api.Log
	broken map[geo.Region]bool // the region cannot reach the webhook
	sent   []string
	log    []control.Record
}

func deploy(t *testing.T) *deployment {
	d := &deployment{began: time.Now(), nodes: map[geo.Region]*Watcher{}, stop: map[geo.Region]func(){}}
	d.cut, d.lost, d.full, d.broken = map[geo.Region]bool{}, map[geo.Region]bool{}, map[geo.Region]bool{}, map[geo.Region]bool{}
	d.Lock()
	for _, r := range regions {
		d.start(t, r)
		d.pass(time.Second) // stagger the checks
	}
	return d
}

var regions = []geo.Region{"ap-south", "eu-west", "us-east"}

func (d *deployment) reaches(a, b geo.Region) bool { return a == b || !d.cut[a] && !d.cut[b] }

// fakeNode is the deployment as one region sees it.
type fakeNode struct {
	*deployment
	self geo.Region
}

func (fakeNode) Running() *configs.Config {
	return &configs.Config{Alerts: configs.Alerts{Webhook: "http://localhost"}}
}

func (n fakeNode) All(context.Context) api.Status { return n.status(n.self) }

func (n fakeNode) Peers() (all []api.Node) {
	n.Lock()
	defer n.Unlock()
	for _, r := range regions {
		all = append(all, api.Node{Region: r, Name: "n", Self: r == n.self, Answering: n.reaches(n.self, r)})
	}
	return all
}

func (n fakeNode) Record(r control.Record) <-chan struct{} {
	n.Lock()
	defer n.Unlock()
	n.log = append(n.log, r)
	for other, w := range n.nodes {
		if n.reaches(n.self, other) {
			w.Apply(r)
		}
	}
	return nil
}

// start restarts a node, which replays the control logs.
func (d *deployment) start(t *testing.T, self geo.Region) {
	node := fakeNode{d, self}
	w := &Watcher{
		Settings: node, Nodes: node, Deployment: node, Critical: assess.Critical, Events: node,
		Send: func(_ context.Context, _ configs.Alerts, m Message) error {
			d.Lock()
			defer d.Unlock()
			if d.broken[self] {
				return errors.New("no way out")
			}
			for _, a := range m.Alerts {
				d.sent = append(d.sent, fmt.Sprintf("%s: %s over=%v", m.Region, a.ID, a.Resolved))
			}
			return nil
		},
		Log: slog.New(slog.DiscardHandler),
	}
	for _, r := range d.log {
		w.Apply(r)
	}
	ctx, cancel := context.WithCancel(t.Context())
	d.nodes[self], d.stop[self] = w, cancel
	go w.Run(ctx)
}

// heal reconnects a region, and all nodes read the records that they missed.
func (d *deployment) heal(region geo.Region) {
	d.cut[region], d.lost[region] = false, false
	for _, w := range d.nodes {
		for _, r := range d.log {
			w.Apply(r)
		}
	}
}

func (d *deployment) status(self geo.Region) api.Status {
	d.Lock()
	defer d.Unlock()
	s := api.Status{At: time.Now(), Region: self, Node: "n"}
	for _, r := range regions {
		region := api.Region{Name: r, State: api.RegionUp, Configured: true}
		if d.lost[r] && self != r {
			region.Standing = states.Decision{State: states.Down, Since: d.began}
		}
		if !d.reaches(self, r) {
			region.State = api.RegionUnreachable
			if !d.lost[r] || self == r {
				region.Standing = states.Decision{State: states.Suspect, Since: d.began}
			}
		} else if d.full[r] {
			s.Disks = append(s.Disks, api.Disk{Region: r, Node: "n", State: api.DiskFull})
		}
		s.Regions = append(s.Regions, region)
	}
	s.Logs = d.logs
	s.Scope, s.Verdict.Regions = api.ScopeAll, []api.RegionAssessment{d.risk}
	return s
}

func (d *deployment) pass(pause time.Duration) {
	d.Unlock()
	defer d.Lock()
	time.Sleep(pause)
	synctest.Wait()
}

// after advances time and expects exactly these alerts.
func (d *deployment) after(t *testing.T, pause time.Duration, want ...string) {
	t.Helper()
	d.pass(pause)
	slices.Sort(d.sent)
	if strings.Join(d.sent, "; ") != strings.Join(want, "; ") {
		t.Errorf("after %v, sent:\n%s\nwant:\n%s", time.Since(d.began), strings.Join(d.sent, "\n"), strings.Join(want, "\n"))
	}
	d.sent = nil
}

func TestRefusingAndAsynchronousLogsAlertSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		enter := func(state api.ConfirmState) {
			d.logs = []api.Log{{Log: "ORDERS", Origin: "us-east", Region: "us-east", State: api.LogOpen, Confirm: &api.Confirmation{State: state}}}
		}
		enter(api.ConfirmRefusing)
		d.after(t, 35*time.Second, "ap-south: refusing/us-east/ORDERS@us-east over=false")
		enter(api.ConfirmAsynchronous)
		d.after(t, 35*time.Second, "ap-south: unconfirmed/us-east/ORDERS@us-east over=false")
		enter(api.ConfirmSynchronous)
		d.after(t, 3*time.Minute, "ap-south: refusing/us-east/ORDERS@us-east over=true", "ap-south: unconfirmed/us-east/ORDERS@us-east over=true")
	})
}

func TestAlertFiresOnceAndResolves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		d.after(t, 5*time.Minute)
		d.full["us-east"] = true
		d.after(t, 35*time.Second, "ap-south: disk/us-east/n over=false")
		d.stop["ap-south"]()
		d.start(t, "ap-south") // a restart changes nothing
		d.after(t, time.Hour)
		d.cut["us-east"] = true // its disk state is now unknown
		d.lost["us-east"] = true
		d.after(t, 35*time.Second, "ap-south: region/us-east/ over=false", "us-east: region/ap-south/ over=false", "us-east: region/eu-west/ over=false")
		d.after(t, time.Hour)
		d.full["us-east"] = false
		d.after(t, 10*time.Minute, "us-east: disk/us-east/n over=true")
		d.heal("us-east")
		d.after(t, 10*time.Minute, "ap-south: region/ap-south/ over=true", "ap-south: region/eu-west/ over=true", "ap-south: region/us-east/ over=true")
	})
}

// The alert fires when the Prometheus rule does: entries have been unreplicated for too long, for a minute.
func TestAlertForRegionAtRisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		behind := func(seconds float64) api.RegionAssessment {
			return api.RegionAssessment{Region: "us-east", Safe: api.Unsafe, Logs: []api.LogAssessment{{Reason: "behind", Seconds: &seconds}}}
		}
		d.risk = behind(29)
		d.after(t, time.Hour)
		d.risk = behind(31)
		d.after(t, 45*time.Second)
		d.after(t, 20*time.Second, "ap-south: risk/us-east/ over=false")
		d.after(t, time.Hour)
		d.risk = api.RegionAssessment{Region: "us-east", Safe: api.Uncertain} // the other regions are unreachable
		d.after(t, time.Hour)
		d.risk = api.RegionAssessment{Region: "us-east", Safe: api.Safe}
		d.after(t, 3*time.Minute, "ap-south: risk/us-east/ over=true")
	})
}

func TestNextRegionSendsWhenFirstIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		d.stop["ap-south"]()
		d.cut["ap-south"], d.lost["ap-south"] = true, true
		d.after(t, 35*time.Second, "eu-west: region/ap-south/ over=false")
		d.after(t, time.Hour)
	})
}

func TestNextRegionSendsWhenFirstCannotReachWebhook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		d.broken["ap-south"], d.full["us-east"] = true, true
		d.after(t, 65*time.Second, "eu-west: disk/us-east/n over=false")
		d.broken["ap-south"] = false
		d.after(t, time.Hour)
	})
}

// The node that failed to send reports the problem until any node succeeds.
func TestFailingWebhookIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		wants := func(region geo.Region, want bool) {
			t.Helper()
			if sent := d.nodes[region].Problems("n"); (len(sent) == 1 && strings.Contains(sent[0], "no way out")) != want || len(sent) > 1 {
				t.Errorf("after %v %s says %q", time.Since(d.began), region, sent)
			}
		}
		d.broken["ap-south"] = true
		d.after(t, 5*time.Minute)
		wants("ap-south", false) // it had nothing to send
		d.full["us-east"] = true
		d.after(t, 35*time.Second)
		wants("ap-south", true)
		wants("eu-west", false)
		d.after(t, time.Minute, "eu-west: disk/us-east/n over=false")
		wants("ap-south", false)
	})
}

func TestFlappingProblemIsOneAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		for range 100 {
			d.full["us-east"] = !d.full["us-east"]
			d.pass(25 * time.Second)
		}
		d.after(t, 0, "ap-south: disk/us-east/n over=false")
		d.after(t, 5*time.Minute, "ap-south: disk/us-east/n over=true")
		d.full["us-east"] = true
		d.pass(5 * time.Second) // too short to fire
		d.full["us-east"] = false
		d.after(t, time.Hour)
	})
}
