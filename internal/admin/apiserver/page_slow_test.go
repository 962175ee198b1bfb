//go:build slow && integration

package apiserver

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

// copying returns a node that replicates the other two regions' logs, with the given lag for us-east's.
func copying(region geo.Region, lag float64, change ...func(*api.Link)) *activeNode {
	b := orders(region, 9)
	for _, origin := range []geo.Region{"us-east", "eu-west", "ap-south"} {
		if origin == region {
			b.status.Logs[0].Origin, b.status.Logs[0].Role, b.status.Logs[0].Stream = region, api.RoleOrigin, "ORDERS@"+string(region)
			continue
		}
		seconds, changes := 0.4, []func(*api.Link){func(l *api.Link) { l.Origin, l.From, l.Stream = origin, origin, "ORDERS@"+string(origin) }}
		if origin == "us-east" {
			seconds, changes = lag, append(changes, change...)
		}
		apitest.Pulled(region, 9, 9, &seconds, changes...)(&b.status)
	}
	return &activeNode{node: b, began: time.Now()}
}

// activeNode is a node whose region receives messages continuously.
type activeNode struct {
	*node
	began time.Time
}

func (a *activeNode) Local() api.Status {
	s := a.node.Local()
	s.At, s.Logs, s.Links = time.Now(), append([]api.Log{}, s.Logs...), append([]api.Link{}, s.Links...)
	rate := map[geo.Region]float64{"us-east": 1410, "eu-west": 620, "ap-south": 95}
	since := time.Since(a.began).Seconds()
	for i := range s.Logs {
		s.Logs[i].Last += geo.Offset(rate[s.Region] * since)
	}
	for i := range s.Links {
		l := &s.Links[i]
		n := geo.Offset(rate[l.Origin] * since)
		l.RTTSeconds = new(0.08)
		l.Applied, l.Head, l.WireBytes, l.OriginAsked = l.Applied+n, l.Head+n, l.WireBytes+uint64(1500*n), s.At
	}
	return s
}

// threeRegions serves the dashboard at us-east. A region without a node is down.
func threeRegions(t *testing.T, others map[geo.Region]testNode, change ...func(*Config)) *Server {
	t.Helper()
	us := copying("us-east", 0)
	us.status.ToleranceSeconds = 5
	us.peers = []api.Node{{Region: "us-east", Name: "us-east-1", Self: true}}
	us.status.Node = "us-east-1"
	for i := range us.status.Regions {
		r := &us.status.Regions[i]
		if r.Name == "us-east" {
			continue
		}
		there := apitest.Peer(string(r.Name), "n1")
		there.Admin = "http://127.0.0.1:1"
		if others[r.Name] != nil {
			there.Admin = serve(t, others[r.Name]).URL()
		} else {
			r.Standing = states.Decision{Region: r.Name, State: states.Down, StandIn: "eu-west", Since: time.Now()}
		}
		us.peers = append(us.peers, there)
	}
	return serve(t, us, change...)
}

func TestSlowDashboardInBrowser(t *testing.T) {
	capped := func(l *api.Link) { l.MaxRate, l.HeldBack = 5e6, api.HeldByCap }
	halted := func(l *api.Link) { l.State, l.Reason = api.LinkHalted, `<img src=x onerror="document.title='taken'">` }
	b := browse(t)
	for name, c := range map[string]struct {
		ap   testNode
		want []string
	}{
		"calm":          {copying("ap-south", 0.6), []string{"All regions are healthy.", "us-east → eu-west", "0.4 s"}},
		"behind":        {copying("ap-south", 1230, capped), []string{"a rate limit", "geomq link unset us-east:ap-south", "Remove limit…", "ap-south is 20 min behind us-east.", "No message is at risk: eu-west has all messages"}},
		"a lost region": {nil, []string{"ap-south is unreachable.", "ap-south has failed over to eu-west", "start its nodes"}},
		"a halted link": {copying("ap-south", 9, halted), []string{"Replication of ORDERS@us-east to ap-south has halted", "<img src=x onerror", "Repair…"}},
	} {
		t.Run(name, func(t *testing.T) {
			b.t = t
			url := threeRegions(t, map[geo.Region]testNode{"eu-west": copying("eu-west", 0.4), "ap-south": c.ap}).URL()
			b.open(url, 1240, "en", "light")
			for _, part := range c.want {
				b.until("document.querySelector('main').innerText.includes(`" + part + "`)")
			}
			if title := b.js("document.title"); title != "geomq" {
				t.Errorf("an injected script ran: %v", title)
			}
			b.open(url, 390, "zh", "dark")
			b.until("desk")
			for _, tab := range []string{"todo", "copies", "logs", "groups", "events", "lost"} {
				b.js("document.getElementById('tab-" + tab + "').click()")
				if wide := b.js("Math.max(document.documentElement.scrollWidth, document.getElementById('list').scrollWidth)"); wide.(float64) > 390 {
					t.Errorf("%s is %v pixels wide on a phone", tab, wide)
				}
			}
		})
	}
}

func TestSlowDashboardShowsRecoveryProgress(t *testing.T) {
	b, ap, percent := browse(t), copying("ap-south", 0.6), 42
	ap.status.Logs[0].State = api.LogOpening
	ap.status.Logs[0].Opening = &api.Opening{State: "pulling", Text: "ORDERS@ap-south is closed.", Percent: &percent, RemainingSeconds: new(720.0)}
	url := threeRegions(t, map[geo.Region]testNode{"eu-west": copying("eu-west", 0.4), "ap-south": ap}).URL()
	for language, want := range map[string]string{"en": "Recovery: 42 % fetched, about 12 min remaining.", "zh": "已取回 42%，预计还需 12"} {
		b.open(url, 1240, language, "light")
		b.until("document.querySelector('main').innerText.includes(`" + want + "`)")
		b.js("document.getElementById('tab-logs').click()")
		b.until("document.getElementById('list').innerText.includes(`" + want + "`)")
	}
}

func TestSlowDashboardShowsRPOZeroOnlyWhileItHolds(t *testing.T) {
	b := browse(t)
	for name, c := range map[string]struct {
		state   func(*api.Confirmation)
		rpoZero bool
		want    map[string]string
	}{
		"synchronous":  {func(*api.Confirmation) {}, true, map[string]string{"en": "RPO 0 for ORDERS", "zh": "ORDERS 的 RPO 为 0"}},
		"asynchronous": {apitest.Asynchronous, false, map[string]string{"en": "ORDERS@ap-south acknowledges messages without waiting", "zh": "ORDERS@ap-south 正在异步运行"}},
	} {
		t.Run(name, func(t *testing.T) {
			b.t = t
			ap := copying("ap-south", 0.6)
			apitest.Confirmed(c.state)(&ap.status.Logs[0])
			url := threeRegions(t, map[geo.Region]testNode{"eu-west": copying("eu-west", 0.4), "ap-south": ap}).URL()
			for language, want := range c.want {
				b.open(url, 1240, language, "light")
				b.until("desk")
				b.js("document.getElementById('tab-lost').click()")
				b.until("document.querySelector('main').innerText.includes(`" + want + "`)")
				if shown := b.js("document.querySelector('main').textContent.includes('RPO')"); shown != c.rpoZero {
					t.Errorf("%s: RPO 0 is shown: %v", language, shown)
				}
			}
		})
	}
}

// The test also covers browser login while unlisted users are still allowed.
func TestSlowViewerSeesNoButtons(t *testing.T) {
	b := browse(t)
	for _, refuse := range []bool{true, false} {
		url := threeRegions(t, map[geo.Region]testNode{"eu-west": copying("eu-west", 0.4), "ap-south": copying("ap-south", 0.6)}, newTestUsers(t, refuse, allRoles).configure).URL()
		path := map[bool]string{true: "/", false: "/login"}[refuse]
		for user, buttons := range map[string]bool{"viewer": false, "operator": true} {
			b.open(strings.Replace(url, "://", "://"+user+":"+user+"@", 1)+path, 1240, "en", "light")
			b.until("desk && me && document.getElementById('who').innerText.startsWith('" + user + " (')")
			b.js("draw()")
			if shown := b.js("document.querySelectorAll('[data-order]').length > 0"); shown != buttons {
				t.Errorf("%s sees buttons: %v", user, shown)
			}
		}
	}
}

// activeOperator is an activeNode that runs operations.
type activeOperator struct {
	*operator
	activeNode *activeNode
}

func (o *activeOperator) Local() api.Status { return o.activeNode.Local() }

// A risky limit requires typing the region's name, and removing a limit shows how to restore it.
func TestSlowRateLimitInBrowser(t *testing.T) {
	const danger, again = "no other region has them", "geomq link set us-east:ap-south --max-rate 5MB/s --until 2100-01-02T06:00:00Z --reason 'backup'"
	ap := copying("ap-south", 0.4)
	var given api.SetLinksRequest
	do := func(_ context.Context, op api.Operation, _ api.Report) (api.Outcome, error) {
		set := op.(api.SetLinksRequest)
		if set.MaxRate > 0 && !set.Anyway {
			return api.Outcome{}, fmt.Errorf("%w: %s", api.ErrRefused, danger)
		}
		if !set.DryRun {
			ap.mu.Lock()
			defer ap.mu.Unlock()
			given = set
			for i := range ap.status.Links {
				ap.status.Links[i].MaxRate = set.MaxRate
			}
		}
		return api.Outcome{Text: "so it is", Undo: []string{again}}, nil
	}
	b := browse(t)
	taking := &activeOperator{operator: &operator{node: ap.node, do: do}, activeNode: ap}
	b.open(threeRegions(t, map[geo.Region]testNode{"eu-west": copying("eu-west", 0.3), "ap-south": taking}).URL(), 1240, "en", "light")
	b.until("desk && desk.copies.length > 5")
	b.js("chosen = 'us-east → ap-south'; draw()")
	says := func(text string) {
		t.Helper()
		b.until("document.getElementById('order').innerText.includes(`" + text + "`)")
	}
	press := func(place, text string) {
		t.Helper()
		b.until("[...document.querySelectorAll('" + place + " button')].some(b => b.innerText === '" + text + "' && !b.disabled && (b.click(), true))")
	}
	press("#side", "Limit…")
	says(danger)
	says("--for 4h --anyway")
	if b.js("[...document.querySelectorAll('#order button')].at(-1).disabled") != true {
		t.Error("one click puts messages in danger")
	}
	b.js("typed = document.getElementById('typed'); typed.value = 'us-east'; typed.oninput()")
	fill := func(field, text string) {
		t.Helper()
		b.js("field = document.getElementById('" + field + "'); field.value = `" + text + "`; field.oninput(); field.onchange()")
	}
	fill("kilobytes", "5") // below the minimum
	says("It would be refused:")
	fill("kilobytes", "1500")
	fill("hours", "1.5")
	fill("reason", "Ann's backup")
	says(`--max-rate 1500kB/s --for 90m --reason 'Ann'\\''s backup' --anyway`)
	if b.js("document.getElementById('typed').value") != "" {
		t.Error("the confirmation was kept after the operation changed")
	}
	b.js("typed = document.getElementById('typed'); typed.value = 'us-east'; typed.oninput()")
	press("#order", "Apply")
	says("To undo it: " + again)
	if given.MaxRate != 1_500_000 || given.Seconds != 5400 || given.Reason != "Ann's backup" {
		t.Errorf("%+v", given)
	}
	press("#order", "Close")
	press("#side", "Remove limit…")
	says("To undo it later: " + again)
	press("#order", "Apply")
	says("To undo it: " + again)
}

// This test takes the screenshots for the documentation. With GEOMQ_SHOTS=1 it replaces those in docs/images.
func TestSlowDashboardScreenshots(t *testing.T) {
	dir := t.TempDir()
	if os.Getenv("GEOMQ_SHOTS") != "" {
		dir = filepath.Join("..", "..", "..", "docs", "images")
	}
	b := browse(t)
	behind := threeRegions(t, map[geo.Region]testNode{"eu-west": copying("eu-west", 0.4), "ap-south": copying("ap-south", 1230)})
	var hour []*float64
	for i := range lagSteps {
		hour = append(hour, new(math.Max(0.5, float64(i-79)*30)))
	}
	behind.lags.Curves = []api.LagCurve{{From: "us-east", To: "ap-south", Seconds: hour}}
	lost := threeRegions(t, map[geo.Region]testNode{"eu-west": copying("eu-west", 0.4)})
	for _, p := range []struct {
		name, url       string
		width           int
		language, theme string
	}{
		{"page", behind.URL(), 1240, "en", "light"},
		{"page.zh-CN", behind.URL(), 1240, "zh", "light"},
		{"page-on-a-phone", lost.URL(), 390, "en", "dark"},
	} {
		b.open(p.url, p.width, p.language, p.theme)
		b.until("samples.length > 4 && lags.curves.length")
		b.shot(filepath.Join(dir, p.name+".webp"))
	}
}
