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

	"geomq/admin"
)

// statusObserver polls every node twice per second for its reports about a multi-broker region. It also probes each
// broker for the ground truth: whether it responds, and whether a plain client can publish there.
type observer struct {
	region string
	began  time.Time
	group  sync.WaitGroup

	mu    sync.Mutex               // guards the fields below
	tries map[string][]probeResult // by probe and broker
	looks []healthReport
}

// probeResult is one probe. Its time is the end of a successful probe, or the start of a failed one.
type probeResult struct {
	at   time.Time
	well bool
}

// healthReport is one claim by a node that something is healthy or unhealthy.
type healthReport struct {
	by, about string
	asked     time.Time
	answered  time.Time
	well      bool
	text      string
	// probePrefix selects the probes that the claim is compared with.
	tried string
}

func observe(ctx context.Context, t testing.TB, r *Regions, region string) *observer {
	o := &observer{region: region, began: time.Now(), tries: map[string][]probeResult{}}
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
		broker := cmp.Or(s.own, &s.Region)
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

func fetch(ctx context.Context, patience time.Duration, url string) (code int, body []byte) {
	ctx, cancel := context.WithTimeout(ctx, patience)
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

func (o *observer) try(what string, attempt func() bool) {
	one := probeResult{at: time.Now()}
	if one.well = attempt(); one.well {
		one.at = time.Now()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.tries[what] = append(o.tries[what], one)
}

// poll records a node's reports about itself and the region.
func (o *observer) poll(ctx context.Context, s *site) {
	said := func(about, tried string, asked time.Time, well bool, text string) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.looks = append(o.looks, healthReport{s.Name, about, asked, time.Now(), well, text, tried})
	}
	if s.region == o.region {
		asked := time.Now()
		if code, body := fetch(ctx, 5*time.Second, s.Admin+"/readyz"); code != 0 {
			said("readyz", "publish at "+s.Name, asked, code == http.StatusOK, string(body))
		}
		asked = time.Now()
		_, body := fetch(ctx, 5*time.Second, s.Admin+"/metrics")
		for line := range strings.Lines(string(body)) {
			if strings.HasPrefix(line, "geomq_log_open{") && strings.Contains(line, fmt.Sprintf("log=%q,origin=%q", Log, o.region)) {
				open, where := strings.HasSuffix(line, " 1\n"), "publish"
				if !open { // a broker that cannot serve reports only on itself
					where += " at " + s.Name
				}
				said("geomq_log_open", where, asked, open, line)
			}
		}
	}
	asked := time.Now()
	code, body := fetch(ctx, 5*time.Second, s.Admin+"/api/v1/status?scope=all")
	var st admin.Status
	if code != http.StatusOK || json.Unmarshal(body, &st) != nil {
		return
	}
	for _, l := range st.Logs {
		if l.Stream == stream(o.region) && string(l.Region) == o.region {
			said("state of the log", "publish", asked, l.State == admin.LogOpen, fmt.Sprintf("%s: %s", l.State, l.Problem))
		}
	}
	told := slices.ContainsFunc(st.Regions, func(r admin.Region) bool { return string(r.Name) == o.region && r.State == admin.RegionUp })
	refused := slices.IndexFunc(st.Verdict.Troubles, func(t admin.Trouble) bool { return strings.Contains(strings.ToLower(t.Text), "producers are refused") })
	if told { // otherwise no node of the region has reported
		said("troubles", "publish", asked, refused < 0, fmt.Sprint(st.Verdict.Troubles))
	}
	for _, l := range st.Links {
		if l.State == admin.LinkHalted {
			said("link", "never", asked, false, l.Reason)
		}
	}
	for _, r := range st.Regions {
		for _, n := range r.Nodes {
			if string(r.Name) == o.region {
				said("broker "+n.Name, "answer of "+n.Name, asked, n.Answering, "")
			}
		}
	}
}

// falseFor returns how long a claim had been false when it was requested. A probe that succeeds on any broker counts as
// a success.
func (o *observer) falseFor(l healthReport) time.Duration {
	least, most := l.asked.Sub(o.began), time.Duration(0)
	for what, tries := range o.tries {
		if !strings.HasPrefix(what, l.tried) {
			continue
		}
		agreed, opposite := o.began, false
		for _, one := range tries {
			if one.well == l.well && one.at.After(agreed) && one.at.Before(l.answered.Add(time.Second)) { // include the next probe
				agreed = one.at
			}
		}
		for _, one := range tries {
			opposite = opposite || one.well != l.well && one.at.After(agreed) && one.at.Before(l.asked)
		}
		long := max(l.asked.Sub(agreed), 0)
		if least = min(least, long); opposite {
			most = max(most, long)
		}
	}
	if l.well {
		return least
	}
	return most
}

// check verifies that no claim was false for more than two heartbeats, allowing for scheduling delay.
func (o *observer) judge(t *testing.T, timers overdue) {
	t.Helper()
	o.group.Wait()
	worst, looks, times := map[string]healthReport{}, map[string]int{}, []time.Duration{}
	for _, l := range o.looks {
		key := fmt.Sprintf("%s of %s", l.about, l.by)
		if looks[key]++; looks[key] == 1 || o.falseFor(l) > o.falseFor(worst[key]) {
			worst[key] = l
		}
	}
	for key, l := range worst {
		long := o.falseFor(l)
		times = append(times, long)
		t.Logf("%-36s false for %4.1f s at most in %d looks, at %.1f s: %t, %s", key, long.Seconds(), looks[key], l.asked.Sub(o.began).Seconds(), l.well, strings.TrimSpace(l.text))
	}
	timers.keeps(t, 2*time.Second, times...)
}
