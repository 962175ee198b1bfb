//go:build slow

package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/internal/admin/api"
)

// statusObserver polls every node twice per second for its reports about a multi-broker region. It also probes each
// broker for the ground truth: whether it responds, and whether a plain client can publish there.
type statusObserver struct {
	region string
	began  time.Time
	group  sync.WaitGroup

	mu      sync.Mutex               // guards the fields below
	probes  map[string][]probeResult // keyed by probe and broker
	reports []healthReport
}

// probeResult is one probe. Its time is the end of a successful probe, or the start of a failed one.
type probeResult struct {
	at      time.Time
	healthy bool
}

// healthReport is one claim by a node that something is healthy or unhealthy.
type healthReport struct {
	by, about string
	asked     time.Time
	answered  time.Time
	healthy   bool
	text      string
	// probePrefix selects the probes that the claim is compared with.
	probePrefix string
}

func observe(ctx context.Context, t testing.TB, r *Regions, region string) *statusObserver {
	o := &statusObserver{region: region, began: time.Now(), probes: map[string][]probeResult{}}
	each := func(pause time.Duration, what func()) {
		o.group.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				what()
				select {
				case <-ctx.Done():
				case <-time.After(pause - time.Since(began)):
				}
			}
		})
	}
	for _, s := range r.sites {
		each(500*time.Millisecond, func() { o.poll(ctx, s) })
		if s.region != region {
			continue
		}
		broker := cmp.Or(s.direct, &s.Region)
		nc, err := nats.Connect(broker.NATS, nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond), nats.ReconnectJitter(0, 0), nats.ReconnectBufSize(-1),
			nats.IgnoreDiscoveredServers(), nats.RetryOnFailedConnect(true), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		each(100*time.Millisecond, func() {
			o.group.Go(func() {
				o.try("publish at "+s.Name, func() bool {
					ack, err := nc.Request("orders.observed", nil, 3*time.Second)
					return err == nil && strings.Contains(string(ack.Data), `"seq"`)
				})
			})
		})
		each(200*time.Millisecond, func() {
			o.try("answer of "+s.Name, func() bool { code, _ := fetch(ctx, time.Second, s.Admin+"/healthz"); return code == http.StatusOK })
		})
	}
	return o
}

func fetch(ctx context.Context, timeout time.Duration, url string) (code int, body []byte) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, nil
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, nil
	}
	defer answer.Body.Close()
	if body, err = io.ReadAll(answer.Body); err != nil {
		return 0, nil
	}
	return answer.StatusCode, body
}

func (o *statusObserver) try(what string, attempt func() bool) {
	began := time.Now()
	one := probeResult{at: began}
	if one.healthy = attempt(); one.healthy {
		one.at = time.Now()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if one.at.Sub(began) > 2*time.Second { // a leader without a quorum queues publishes, so the outage lasted until now
		o.probes[what] = append(o.probes[what], probeResult{at: one.at})
	}
	o.probes[what] = append(o.probes[what], one)
}

// poll records a node's reports about itself and the region.
func (o *statusObserver) poll(ctx context.Context, s *site) {
	record := func(about, probePrefix string, asked time.Time, healthy bool, text string) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.reports = append(o.reports, healthReport{s.Name, about, asked, time.Now(), healthy, text, probePrefix})
	}
	if s.region == o.region {
		asked := time.Now()
		if code, body := fetch(ctx, 5*time.Second, s.Admin+"/readyz"); code != 0 {
			record("readyz", "publish at "+s.Name, asked, code == http.StatusOK, string(body))
		}
		asked = time.Now()
		_, body := fetch(ctx, 5*time.Second, s.Admin+"/metrics")
		for line := range strings.Lines(string(body)) {
			if strings.HasPrefix(line, "geomq_log_open{") && strings.Contains(line, fmt.Sprintf("log=%q,origin=%q", Log, o.region)) {
				open, where := strings.HasSuffix(line, " 1\n"), "publish"
				if !open { // a broker that cannot serve reports only on itself
					where += " at " + s.Name
				}
				record("geomq_log_open", where, asked, open, line)
			}
		}
	}
	asked := time.Now()
	code, body := fetch(ctx, 5*time.Second, s.Admin+"/api/v1/status?scope=all")
	var st api.Status
	if code != http.StatusOK || json.Unmarshal(body, &st) != nil {
		return
	}
	for _, l := range st.Logs {
		if l.Stream == stream(o.region) && string(l.Region) == o.region {
			record("state of the log", "publish", asked, l.State == api.LogOpen, fmt.Sprintf("%s: %s", l.State, l.Problem))
		}
	}
	regionUp := slices.ContainsFunc(st.Regions, func(r api.Region) bool { return string(r.Name) == o.region && r.State == api.RegionUp })
	refused := slices.IndexFunc(st.Verdict.Troubles, func(t api.Problem) bool { return strings.Contains(strings.ToLower(t.Text), "producers are refused") })
	if regionUp { // otherwise no node of the region has reported
		record("troubles", "publish", asked, refused < 0, fmt.Sprint(st.Verdict.Troubles))
	}
	for _, l := range st.Links {
		if l.State == api.LinkHalted {
			record("link", "never", asked, false, l.Reason)
		}
	}
	for _, r := range st.Regions {
		for _, n := range r.Nodes {
			if string(r.Name) == o.region {
				record("broker "+n.Name, "answer of "+n.Name, asked, n.Answering, "")
			}
		}
	}
}

// falseFor returns how long a claim had been false when it was requested. A probe that succeeds on any broker counts as
// a success.
func (o *statusObserver) falseFor(l healthReport) time.Duration {
	shortest, longest := l.asked.Sub(o.began), time.Duration(0)
	for what, probes := range o.probes {
		if !strings.HasPrefix(what, l.probePrefix) {
			continue
		}
		agreed, opposite := o.began, false
		for _, one := range probes {
			if one.healthy == l.healthy && one.at.After(agreed) && one.at.Before(l.answered.Add(time.Second)) { // include the next probe
				agreed = one.at
			}
		}
		for _, one := range probes {
			opposite = opposite || one.healthy != l.healthy && one.at.After(agreed) && one.at.Before(l.asked)
		}
		long := max(l.asked.Sub(agreed), 0)
		if shortest = min(shortest, long); opposite {
			longest = max(longest, long)
		}
	}
	if l.healthy {
		return shortest
	}
	return longest
}

// expectUnready verifies that a node's last claim was not to be ready. It removes those claims, which hold although the node forwards publishes.
func (o *statusObserver) expectUnready(t *testing.T, node string) {
	t.Helper()
	o.group.Wait()
	ready := true
	o.reports = slices.DeleteFunc(o.reports, func(l healthReport) bool {
		if l.by != node || l.about != "readyz" {
			return false
		}
		ready = l.healthy
		return !ready
	})
	if ready {
		t.Errorf("%s claims to be ready", node)
	}
}

// check verifies that no claim was false for more than two heartbeats, allowing for scheduling delay.
func (o *statusObserver) check(t *testing.T, timers timerMonitor) {
	t.Helper()
	o.group.Wait()
	worst, reports, times := map[string]healthReport{}, map[string]int{}, []time.Duration{}
	for _, l := range o.reports {
		key := fmt.Sprintf("%s of %s", l.about, l.by)
		if reports[key]++; reports[key] == 1 || o.falseFor(l) > o.falseFor(worst[key]) {
			worst[key] = l
		}
	}
	for key, l := range worst {
		long := o.falseFor(l)
		times = append(times, long)
		t.Logf("%-36s false for %4.1f s at most in %d looks, at %.1f s: %t, %s", key, long.Seconds(), reports[key], l.asked.Sub(o.began).Seconds(), l.healthy, strings.TrimSpace(l.text))
	}
	timers.checkWithin(t, 2*time.Second, times...)
}
