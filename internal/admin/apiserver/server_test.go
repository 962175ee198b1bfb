package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"

	"geomq/internal/testkit/must"
)

func TestLivenessAndReadiness(t *testing.T) {
	b := orders("us-east", 1)
	s := serve(t, b)
	if code, body := fetch(t, s, "GET", "/healthz", ""); code != 200 || body != "ok\n" {
		t.Errorf("healthz: %d %q", code, body)
	}
	if code, _ := fetch(t, s, "GET", "/readyz", ""); code != 200 {
		t.Errorf("readyz: %d", code)
	}
	b2 := orders("us-east", 1)
	b2.ready = errors.New("log ORDERS waits for its broker")
	s2 := serve(t, b2)
	if code, body := fetch(t, s2, "GET", "/readyz", ""); code != 503 || !strings.Contains(body, "waits for its broker") {
		t.Errorf("readyz: %d %q", code, body)
	}
	if err := dial(t, s2.URL()).Ready(t.Context()); !errors.Is(err, api.ErrNotReady) || !strings.Contains(err.Error(), "waits for its broker") {
		t.Errorf("Ready: %v", err)
	}
	if code, _ := fetch(t, s2, "GET", "/healthz", ""); code != 200 {
		t.Errorf("liveness check of a node that is not ready: %d", code)
	}
}

func TestErrorsAreJSONWithTheRightStatus(t *testing.T) {
	s := serve(t, orders("us-east", 5))
	for _, c := range []struct {
		method, path string
		status       int
		part         string
	}{
		{"GET", "/api/v2/status", 404, `"unknown_version"`},
		{"GET", "/api/v2/status", 404, "serves API v1"},
		{"GET", "/api/v1/nothing", 404, `"not_found"`},
		{"POST", "/api/v1/status", 405, `"method_not_allowed"`},
		{"DELETE", "/healthz", 405, `"method_not_allowed"`},
		{"OPTIONS", "/api/v1/status", 405, `"method_not_allowed"`},
		{"GET", "/api/v1/status?scope=galaxy", 400, `"bad_request"`},
		{"GET", "/api/v1/digests", 400, "specify the stream"},
		{"GET", "/api/v1/digests?stream=ORDERS@us-east&step=7", 400, "step must be 1024 or 1"},
		{"GET", "/api/v1/digests?stream=ORDERS@us-east&first=0", 400, "not a valid offset"},
		{"GET", "/api/v1/digests?stream=ORDERS@us-east&first=9&last=3", 400, "before first"},
		{"GET", "/api/v1/digests?stream=NO@us-east", 404, "holds no stream"},
		{"GET", "/api/v1/digests?stream=NO@us-east&first=1&last=2", 404, `"not_found"`},
		{"GET", "/api/v1/entries/ORDERS@us-east/99", 404, "no entry at 99"},
		{"GET", "/api/v1/entries/ORDERS@us-east/last", 400, "not a valid offset"},
	} {
		code, body := fetch(t, s, c.method, c.path, "")
		if code != c.status || !strings.HasPrefix(body, `{"error":{"code":`) || !strings.Contains(body, c.part) {
			t.Errorf("%s %s: %d %s", c.method, c.path, code, body)
		}
	}
}

// This is the defence against DNS rebinding.
func TestUnknownHostIsRejected(t *testing.T) {
	s := serve(t, orders("us-east", 1), func(c *Config) { c.Names = []string{"mq.example.org"} })
	for host, want := range map[string]int{
		"": 200, "localhost": 200, "LocalHost:8300": 200, "[::1]:8300": 200, "10.1.2.3": 200, "mq.example.org:8300": 200,
		"evil.example.com": 421, "evil.example.com:8300": 421, "localhost.evil.example.com": 421, "127.0.0.1.evil.example.com": 421,
	} {
		for _, path := range []string{"/api/v1/status", "/metrics"} {
			if code, body := fetch(t, s, "GET", path, host); code != want {
				t.Errorf("Host %q at %s: %d, want %d: %.100s", host, path, code, want, body)
			}
		}
	}
}

func TestHugeHeaderIsRefused(t *testing.T) {
	t.Parallel()
	s := serve(t, orders("us-east", 1))
	if code, _ := fetch(t, s, "GET", "/healthz?"+strings.Repeat("x", 64<<10), ""); code != 431 {
		t.Errorf("status %d", code)
	}
}

func TestStatusSectionEndpoints(t *testing.T) {
	s := serve(t, orders("us-east", 5))
	for path, part := range map[string]string{
		"regions": `{"regions":[{"name":"us-east","configured":true,`,
		"logs":    `{"logs":[{"log":"ORDERS","queue":"0","origin":"us-east","region":"us-east","role":"origin","stream":"ORDERS@us-east"`,
		"links":   `{"links":[]}`,
	} {
		for _, scope := range []string{"", "?scope=local", "?scope=all"} {
			if _, body := fetch(t, s, "GET", "/api/v1/"+path+scope, ""); scope != "?scope=all" && !strings.HasPrefix(body, part) {
				t.Errorf("%s%s: %s", path, scope, body)
			}
		}
	}
}

// blackHole listens but never responds, like a suspended process.
func blackHole(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return "http://" + l.Addr().String()
}

// One region responds, one is suspended, one is gone, and one node is in a different region than gossip says.
func TestStatusIsNotBlockedByUnreachableNodes(t *testing.T) {
	europe := orders("eu-west", 7)
	apitest.Pulled("eu-west", 7, 9, new(0.5))(&europe.status)
	at := func(region, name, url string) api.Node { n := apitest.Peer(region, name); n.Admin = url; return n }
	us := orders("us-east", 9)
	us.peers = []api.Node{
		{Region: "us-east", Name: "n1", Self: true}, at("eu-west", "n1", serve(t, europe).URL()),
		at("ap-south", "n1", blackHole(t)), at("ap-south", "n2", "http://127.0.0.1:1"),
		at("sa-west", "n1", serve(t, orders("eu-west", 1000)).URL()),
	}
	s := serve(t, us, func(c *Config) { c.PeerTimeout = 300 * time.Millisecond })
	began := time.Now()
	got, err := dial(t, s.URL()).Status(t.Context(), api.ScopeAll)
	if took := time.Since(began); err != nil || took > must.Bound(5*time.Second) {
		t.Fatalf("%v after %s", err, took)
	}
	states := map[geo.Region]api.RegionState{}
	for _, r := range got.Regions {
		states[r.Name] = r.State
	}
	if states["us-east"] != api.RegionUp || states["eu-west"] != api.RegionUp || states["ap-south"] != api.RegionUnreachable || states["sa-west"] != api.RegionUnreachable {
		t.Errorf("regions: %v", states)
	}
	if len(got.Logs) != 2 || len(got.Links) != 1 || got.Scope != api.ScopeAll || len(got.Problems) != 2 {
		t.Errorf("%d logs, %d links, problems %q", len(got.Logs), len(got.Links), got.Problems)
	}
	if text := got.Verdict.Regions[0].Text; text != "SAFE to lose us-east: no, ≤ 2 entries (0.5 s) are not replicated" {
		t.Error(text)
	}
}

// Its last heartbeat was recent when it was queried, but none followed.
func TestFrozenRegionIsReportedUnreachable(t *testing.T) {
	for want, beat := range map[api.RegionState]time.Duration{api.RegionUnreachable: -time.Millisecond, api.RegionSlow: time.Minute} {
		us, eu := orders("us-east", 9), apitest.Peer("eu-west", "n1")
		eu.Admin = blackHole(t)
		us.peers, us.status.At = []api.Node{eu}, time.Now()
		apitest.Pulled("us-east", 9, 9, new(0.0), func(l *api.Link) { l.From, l.To, l.LastHeartbeat = "eu-west", "us-east", time.Now().Add(beat) })(&us.status)
		got := serve(t, us, func(c *Config) { c.PeerTimeout = 50 * time.Millisecond }).All(t.Context())
		if !slices.ContainsFunc(got.Regions, func(r api.Region) bool { return r.Name == "eu-west" && r.State == want }) {
			t.Errorf("eu-west is not %s: %+v", want, got.Regions)
		}
	}
}

func TestPeerTimeoutGrowsWithLogs(t *testing.T) {
	europe := orders("eu-west", 7).status
	europe.API = api.APIVersion
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		<-time.After(100 * time.Millisecond)
		api.WriteJSON(w, http.StatusOK, europe)
	}))
	defer slow.Close()
	us, eu := orders("us-east", 9), apitest.Peer("eu-west", "n1")
	eu.Admin = slow.URL
	us.peers = []api.Node{eu}
	for i := range 1000 {
		log := us.status.Logs[0]
		log.Stream = fmt.Sprintf("LOG%d-us-east", i)
		us.status.Logs = append(us.status.Logs, log)
	}
	got := serve(t, us, func(c *Config) { c.PeerTimeout = time.Millisecond }).All(t.Context())
	if !slices.ContainsFunc(got.Logs, func(l api.Log) bool { return l.Region == "eu-west" }) {
		t.Errorf("eu-west is missing: %q", got.Problems)
	}
}

// A node that shuts down during a query must not report its peers as unreachable.
func TestShutdownDuringStatusReturnsError(t *testing.T) {
	asked := make(chan struct{})
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(asked)
		<-r.Context().Done()
	}))
	defer other.Close()
	us, eu := orders("us-east", 9), apitest.Peer("eu-west", "n1")
	eu.Admin = other.URL
	us.peers = []api.Node{eu}
	s := serve(t, us, func(c *Config) { c.PeerTimeout = time.Minute })
	go func() { <-asked; s.Close() }()
	if code, body := fetch(t, s, "GET", "/api/v1/status?scope=all", ""); code != http.StatusServiceUnavailable || !strings.Contains(body, "shutting down") {
		t.Errorf("%d %s", code, body)
	}
}

func TestNodeDoesNotQueryItself(t *testing.T) {
	us := orders("us-east", 9)
	us.peers = []api.Node{{Region: "us-east", Name: "n1", Self: true, Admin: blackHole(t)}}
	s := serve(t, us, func(c *Config) { c.PeerTimeout = time.Minute })
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if got, err := dial(t, s.URL()).Status(ctx, api.ScopeAll); err != nil || !got.Regions[0].Nodes[0].Answering {
		t.Errorf("%v %+v", err, got.Regions)
	}
}

func TestPortInUseIsReported(t *testing.T) {
	s := serve(t, orders("us-east", 1))
	if _, err := New(Config{Listen: s.Addr(), Backend: orders("us-east", 1), Handlers: apitest.NewHandlers(nil)}); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("%v", err)
	}
	if _, err := New(Config{Listen: "127.0.0.1:0"}); !errors.Is(err, ErrConfig) {
		t.Errorf("no backend: %v", err)
	}
}

func TestCloseWithoutRunFreesTheAddress(t *testing.T) {
	s, err := New(configOf(orders("us-east", 1)))
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Run(context.Background()); err != nil {
		t.Errorf("Run after Close: %v", err)
	}
	again, err := New(Config{Listen: s.Addr(), Backend: orders("us-east", 1), Handlers: apitest.NewHandlers(nil)})
	if err != nil {
		t.Fatal(err)
	}
	again.Close()
}
