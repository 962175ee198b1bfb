package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

var purge = api.PurgeRequest{Log: "ORDERS@us-east", Before: 3}

// post sends body as an operation, with extra headers.
func post(t *testing.T, url, body string, headers ...string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Geomq-Verb", "1")
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
		if headers[i] == "Host" {
			request.Host = headers[i+1]
		}
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

// The cases are requests that a foreign page can make a browser send, including by DNS rebinding.
func TestCrossSiteOperationsAreRejected(t *testing.T) {
	b := &operator{node: orders("us-east", 5)}
	s := serve(t, b)
	url, body := s.URL()+"/api/v1/do/log/purge", `{"log":"ORDERS@us-east","before":3}`
	for name, c := range map[string]struct {
		headers []string
		code    int
	}{
		"a form":                        {[]string{"Geomq-Verb", "", "Content-Type", "application/x-www-form-urlencoded"}, 403},
		"a script without a preflight":  {[]string{"Geomq-Verb", "", "Content-Type", "text/plain"}, 403},
		"JSON without the header":       {[]string{"Geomq-Verb", ""}, 403},
		"the header without JSON":       {[]string{"Content-Type", "text/plain"}, 403},
		"a page of another site":        {[]string{"Origin", "https://evil.example.com"}, 403},
		"a page that is a file":         {[]string{"Origin", "null"}, 403},
		"a page by DNS rebinding":       {[]string{"Host", "evil.example.com"}, 421},
		"a page of this node's":         {[]string{"Origin", s.URL()}, 200},
		"JSON with a character set":     {[]string{"Content-Type", "application/json; charset=utf-8"}, 200},
		"what the command line does":    {nil, 200},
		"an order that was passed on":   {[]string{forwardHeader, "1"}, 200},
		"a preflight is not asked here": {[]string{"Access-Control-Request-Method", "POST"}, 200},
	} {
		before := len(b.received())
		code, answer := post(t, url, body, c.headers...)
		if taken := len(b.received()) > before; code != c.code || taken != (c.code == 200) {
			t.Errorf("%s: %d (want %d), carried out: %v, %s", name, code, c.code, taken, answer)
		}
	}
	if code, _ := fetch(t, s, "GET", "/api/v1/do/log/purge", ""); code != 405 {
		t.Errorf("GET: %d", code)
	}
	if code, answer := fetch(t, s, "OPTIONS", "/api/v1/do/log/purge", ""); code != 405 || strings.Contains(answer, "Access-Control") {
		t.Errorf("a preflight: %d %s", code, answer)
	}
}

func TestInvalidOperationsAreRejected(t *testing.T) {
	t.Parallel()
	b := &operator{node: orders("us-east", 5)}
	s := serve(t, b)
	for _, c := range []struct{ path, body, part string }{
		{"log/purge", `{"log":"ORDERS@us-east"}`, "exactly one of"},
		{"log/purge", `{"log":"ORDERS@us-east","before":1,"keep":0}`, "exactly one of"},
		{"log/purge", `{"log":"ORDERS","before":1}`, "ORDERS@us-east"},
		{"log/purge", `{"log":"GEOMQ@us-east","before":1}`, "managed by geomq"},
		{"log/purge", `{"log":"ORDERS@us-east","before":1,"dryrun":true}`, "unknown field"},
		{"log/purge", `log=ORDERS`, "invalid log purge request"},
		{"log/delete", `{"log":"ORDERS@us-east"}`, "specify the offsets"},
		{"log/delete", `{"log":"ORDERS@us-east","offsets":[{"first":5,"last":9},{"first":9,"last":9}]}`, "specify the offsets"},
		{"log/repair", `{"log":"ORDERS@us-east"}`, "not a region name"},
		{"log/repair", `{"log":"ORDERS@us-east","region":"eu-west","from":"eu-west"}`, "from itself"},
		{"log/admit", `{"log":"ORDERS@us-east"}`, "specify a duration"},
		{"log/even", `{"log":"ORDERS@us-east","region":"us-east"}`, "without a region"},
		{"link/accept-gap", `{"log":"ORDERS@us-east","region":"us-east"}`, "is the origin"},
		{"link/accept-gap", `{"log":"ORDERS@us-east","region":"eu-west","ranges":[{"first":0,"last":1}]}`, "invalid range"},
		{"ledger/republish", `{"region":"us-east"}`, "either ledger ids"},
		{"ledger/republish", `{"region":"us-east","ids":["x"],"log":"ORDERS@us-east"}`, "either ledger ids"},
	} {
		if code, answer := post(t, s.URL()+"/api/v1/do/"+c.path, c.body); code != 400 || !strings.Contains(answer, c.part) {
			t.Errorf("%s %s: %d %s", c.path, c.body, code, answer)
		}
	}
	if took := b.received(); len(took) > 0 {
		t.Errorf("carried out: %v", took)
	}
	if code, _ := post(t, s.URL()+"/api/v1/do/log/burn", `{}`); code != 404 {
		t.Errorf("an unknown verb: %d", code)
	}
	if code, _ := post(t, s.URL()+"/api/v1/do/log/purge", strings.Repeat(" ", maxOperationBytes+1)); code != 400 {
		t.Errorf("oversized request: %d", code)
	}
}

// join makes the nodes of all regions known to each other and serves them.
func join(t *testing.T, all map[geo.Region]*operator) map[geo.Region]*Server {
	t.Helper()
	servers := map[geo.Region]*Server{}
	for region, b := range all {
		servers[region] = serve(t, b)
	}
	introduce(all, servers)
	return servers
}

// introduce makes the nodes peers of each other.
func introduce(all map[geo.Region]*operator, servers map[geo.Region]*Server) {
	for region, b := range all {
		b.node.mu.Lock()
		for other, s := range servers {
			n := apitest.Peer(string(other), "n1")
			n.Admin, n.Self = s.URL(), other == region
			b.peers = append(b.peers, n)
		}
		b.node.mu.Unlock()
	}
}

// Each operation runs once, in the right region.
func TestAnyNodeForwardsOperations(t *testing.T) {
	all := operators("us-east", "eu-west", "ap-south")
	servers := join(t, all)
	for _, c := range []struct {
		op api.Operation
		in geo.Region
	}{
		{purge, "us-east"},
		{api.PurgeRequest{Log: "ORDERS@eu-west", Keep: new(uint64(0)), DryRun: true}, "eu-west"},
		{api.DeleteRequest{Log: "ORDERS-3@us-east", Offsets: geo.Ranges{{First: 2, Last: 2}}, Reason: "by law"}, "us-east"},
		{api.RepairRequest{Log: "ORDERS@us-east", Region: "eu-west", From: "ap-south"}, "eu-west"},
		{api.AcceptGapRequest{Log: "ORDERS@us-east", Region: "ap-south"}, "ap-south"},
		{api.AdmitRequest{Log: "ORDERS@us-east", Seconds: 60}, "us-east"},
		{api.RepublishRequest{Region: "eu-west", IDs: []string{"ORDERS@us-east/1/7"}}, "eu-west"},
	} {
		for asked, s := range servers {
			before := len(all[c.in].received())
			got, err := dial(t, s.URL()).Do(t.Context(), c.op, nil)
			if err != nil || got.Region != c.in || got.Node != "n1" || got.Verb != c.op.Verb() || got.DryRun != c.op.Dry() || got.Text != "done" {
				t.Fatalf("%s by %s: %v %+v", c.op.Verb(), asked, err, got)
			}
			took := all[c.in].received()
			want, _ := json.Marshal(c.op)
			if have, _ := json.Marshal(took[len(took)-1]); len(took) != before+1 || string(have) != string(want) {
				t.Errorf("%s by %s: %d times, as %s", c.op.Verb(), asked, len(took)-before, have)
			}
		}
	}
}

// This holds even if the request goes to the new region's own node.
func TestRegionIsAddedByAnotherOne(t *testing.T) {
	all := operators("us-east", "eu-west")
	for asked, s := range join(t, all) {
		got, err := dial(t, s.URL()).Do(t.Context(), api.AddRegionRequest{Region: "us-east"}, nil)
		if err != nil || got.Region != "eu-west" {
			t.Errorf("request in %s: handled by %q, %v", asked, got.Region, err)
		}
	}
	alone := operators("us-east")
	if got, err := dial(t, join(t, alone)["us-east"].URL()).Do(t.Context(), api.AddRegionRequest{Region: "us-east"}, nil); err != nil || got.Region != "us-east" {
		t.Errorf("request with no other region reachable: handled by %q, %v", got.Region, err)
	}
}

func TestOperationForUnreachableRegionFails(t *testing.T) {
	b := &operator{node: orders("us-east", 5)}
	b.peers = []api.Node{{Region: "us-east", Name: "n1", Self: true}, {Region: "eu-west", Name: "n1", Admin: "http://127.0.0.1:1"}}
	c := dial(t, serve(t, b).URL())
	for region, part := range map[geo.Region]string{"eu-west": "connection refused at http://127.0.0.1:1", "ap-south": "none is known"} {
		_, err := c.Do(t.Context(), api.RepairRequest{Log: "ORDERS@us-east", Region: region}, nil)
		if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "no node of "+string(region)) || !strings.Contains(err.Error(), part) {
			t.Errorf("%s: %v", region, err)
		}
	}
	if _, err := c.Do(t.Context(), api.RepairRequest{Log: "ORDERS@us-east", Region: "nowhere"}, nil); !errors.Is(err, api.ErrBadRequest) || !strings.Contains(err.Error(), "no region nowhere") {
		t.Errorf("a region that does not exist: %v", err)
	}
	// A node that fails after accepting the operation may have applied part of it.
	dies := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer dies.Close()
	b.node.mu.Lock()
	b.peers[1].Admin = dies.URL
	b.node.mu.Unlock()
	if _, err := c.Do(t.Context(), api.RepairRequest{Log: "ORDERS@us-east", Region: "eu-west"}, nil); !errors.Is(err, api.ErrNotReady) || !strings.Contains(err.Error(), "may be partly applied") {
		t.Errorf("a node that dies: %v", err)
	}
}

// The first of two nodes returns ErrElsewhere. The request comes from both regions.
func TestOperationRunsOnLeader(t *testing.T) {
	t.Parallel()
	follower, leader, far := &operator{node: orders("us-east", 5)}, &operator{node: orders("us-east", 5)}, &operator{node: orders("eu-west", 5)}
	follower.do = func(context.Context, api.Operation, api.Report) (api.Outcome, error) {
		return api.Outcome{}, fmt.Errorf("%w: n2 leads ORDERS@us-east", api.ErrElsewhere)
	}
	servers := map[string]*Server{"n1": serve(t, follower), "n2": serve(t, leader), "far": serve(t, far)}
	for self, b := range map[string]*operator{"n1": follower, "n2": leader, "far": far} {
		b.peers = []api.Node{
			{Region: "us-east", Name: "n1", Admin: servers["n1"].URL(), Self: self == "n1", Answering: true},
			{Region: "us-east", Name: "n2", Admin: servers["n2"].URL(), Self: self == "n2", Answering: true},
			{Region: "eu-west", Name: "far", Admin: servers["far"].URL(), Self: self == "far", Answering: true},
		}
	}
	for name, s := range servers {
		if got, err := dial(t, s.URL()).Do(t.Context(), purge, nil); err != nil || got.Node != "n2" {
			t.Errorf("request to %s: %v, executed by %q", name, err, got.Node)
		}
	}
	leader.do = follower.do // there is no leader
	if _, err := dial(t, servers["far"].URL()).Do(t.Context(), purge, nil); !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "n2 leads") {
		t.Errorf("without a leader: %v", err)
	}
}

// While a log's leadership moves between brokers, all of them decline its operations.
func TestOperationWaitsForLeaderChange(t *testing.T) {
	for _, asked := range []string{"next", "far"} {
		next, far := &operator{node: orders("us-east", 5)}, &operator{node: orders("eu-west", 5)}
		var attempts atomic.Int32
		next.do = func(context.Context, api.Operation, api.Report) (api.Outcome, error) {
			if attempts.Add(1) <= 2 {
				return api.Outcome{}, fmt.Errorf("%w: this node does not lead ORDERS@us-east", api.ErrElsewhere)
			}
			return api.Outcome{}, nil
		}
		servers := map[string]*Server{"next": serve(t, next), "far": serve(t, far)}
		for self, b := range map[string]*operator{"next": next, "far": far} {
			b.peers = []api.Node{
				{Region: "us-east", Name: "next", Admin: servers["next"].URL(), Self: self == "next", Answering: true},
				{Region: "eu-west", Name: "far", Admin: servers["far"].URL(), Self: self == "far", Answering: true},
			}
		}
		got, err := dial(t, servers[asked].URL()).Do(t.Context(), purge, nil)
		if err != nil || got.Node != "next" {
			t.Errorf("request to %s: %v, executed by %q", asked, err, got.Node)
		}
	}
}

// The master has failed and its slave is not elected yet. The request goes to the slave or to another region.
func TestOperationDuringElectionSuggestsRetry(t *testing.T) {
	t.Parallel()
	slave, far := &operator{node: orders("us-east", 5)}, &operator{node: orders("eu-west", 5)}
	slave.do = func(context.Context, api.Operation, api.Report) (api.Outcome, error) {
		return api.Outcome{}, fmt.Errorf("%w: n2 is not the master of us-east now", api.ErrElsewhere)
	}
	servers := map[string]*Server{"n2": serve(t, slave), "far": serve(t, far)}
	for self, b := range map[string]*operator{"n2": slave, "far": far} {
		b.peers = []api.Node{
			{Region: "us-east", Name: "n1", Admin: "http://127.0.0.1:1"},
			{Region: "us-east", Name: "n2", Admin: servers["n2"].URL(), Self: self == "n2", Answering: true},
			{Region: "eu-west", Name: "far", Admin: servers["far"].URL(), Self: self == "far", Answering: true},
		}
	}
	for name, s := range servers {
		_, err := dial(t, s.URL()).Do(t.Context(), purge, nil)
		if !errors.Is(err, api.ErrRefused) {
			t.Fatalf("request to %s: %v", name, err)
		}
		for _, part := range []string{"n2 is not the master", "connection refused at http://127.0.0.1:1", "elected within seconds: try again"} {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("request to %s: %q is missing: %v", name, part, err)
			}
		}
		if strings.Contains(err.Error(), "geomq dev") {
			t.Errorf("request to %s: %v", name, err)
		}
	}
}

func TestProgressIsStreamed(t *testing.T) {
	all := operators("us-east", "eu-west")
	proceed := make(chan struct{})
	all["us-east"].do = func(_ context.Context, _ api.Operation, report api.Report) (api.Outcome, error) {
		report(api.Step{Name: "record", State: api.StepPlanned})
		report(api.Step{Name: "remove", State: api.StepPlanned})
		report(api.Step{Name: "record", State: api.StepDone})
		<-proceed
		for n := range uint64(1000) {
			report(api.Step{Name: "remove", State: api.StepRunning, Done: n, Total: 1000})
		}
		report(api.Step{Name: "remove", State: api.StepDone, Done: 1000, Total: 1000})
		return api.Outcome{Entries: 1000, Text: "1,000 entries are gone"}, nil
	}
	servers := join(t, all)
	result := 0
	got, err := dial(t, servers["eu-west"].URL()).Do(t.Context(), purge, func(s api.Step) {
		if result++; s == (api.Step{Name: "record", State: api.StepDone}) {
			close(proceed) // this would hang if progress were buffered
		}
	})
	if err != nil || got.Entries != 1000 || got.Text != "1,000 entries are gone" {
		t.Fatalf("%v %+v", err, got)
	}
	if len(got.Steps) == 2 && got.Steps[1].Seconds > 0 {
		got.Steps[1].Seconds = 0
	} else {
		t.Errorf("no duration in %+v", got.Steps)
	}
	want := []api.Step{{Name: "record", State: api.StepDone}, {Name: "remove", State: api.StepDone, Done: 1000, Total: 1000}}
	if len(got.Steps) != 2 || got.Steps[0] != want[0] || got.Steps[1] != want[1] || result > 100 {
		t.Errorf("%d updates, final steps %+v", result, got.Steps)
	}
}

func TestOperationErrorsReachClient(t *testing.T) {
	all := operators("us-east", "eu-west")
	b, c := all["us-east"], dial(t, join(t, all)["eu-west"].URL())
	for name, want := range map[string]error{"refused": api.ErrRefused, "not found": api.ErrNotFound, "not ready": api.ErrNotReady} {
		for _, begun := range []bool{false, true} {
			b.do = func(_ context.Context, _ api.Operation, report api.Report) (api.Outcome, error) {
				if begun {
					report(api.Step{Name: "record", State: api.StepFailed, Note: name})
				}
				return api.Outcome{}, fmt.Errorf("%w: because", want)
			}
			var last api.Step
			_, err := c.Do(t.Context(), purge, func(s api.Step) { last = s })
			if !errors.Is(err, want) || !strings.Contains(err.Error(), "because") || begun != (last.Note == name) {
				t.Errorf("%s, started %v: %v, last reported %+v", name, begun, err, last)
			}
		}
	}
}

// Cancellation reaches the executing node through the forwarding one.
func TestClientCancellationCancelsOperation(t *testing.T) {
	all := operators("us-east", "eu-west")
	begun, ended := make(chan struct{}), make(chan struct{})
	all["us-east"].do = func(ctx context.Context, _ api.Operation, report api.Report) (api.Outcome, error) {
		report(api.Step{Name: "remove", State: api.StepRunning})
		close(begun)
		<-ctx.Done()
		close(ended)
		return api.Outcome{}, ctx.Err()
	}
	ctx, cancel := context.WithCancel(t.Context())
	c := dial(t, join(t, all)["eu-west"].URL())
	go func() { <-begun; cancel() }()
	if _, err := c.Do(ctx, purge, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
	select {
	case <-ended:
	case <-time.After(10 * time.Second):
		t.Fatal("the operation was not cancelled")
	}
}

func TestTruncatedOperationResponseIsAnError(t *testing.T) {
	step := `{"step":{"name":"remove","state":"running"}}` + "\n"
	for body, want := range map[string]error{
		"": api.ErrNoAnswer, step: api.ErrNoAnswer, "{}\n" + step: api.ErrNoAnswer, step + "<html>\n": api.ErrForeign,
		step + `{"error":{"code":"refused","message":"x"}}`: api.ErrRefused, `{"outcome":{"text":"ok"}}`: nil,
	} {
		if _, err := foreign(t, 200, body).Do(t.Context(), purge, nil); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", body, err, want)
		}
	}
}

func TestForwardedOperationNamesTheNodeThatFailed(t *testing.T) {
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/x-ndjson")
		io.WriteString(w, `{"step":{"name":"remove","state":"running"}}`+"\n"+`{"step":{"na`)
		http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}))
	defer failing.Close()
	all := operators("eu-west")
	peer := apitest.Peer("us-east", "east-1")
	peer.Admin = failing.URL
	all["eu-west"].peers = append(all["eu-west"].peers, peer)

	steps := 0
	_, err := dial(t, join(t, all)["eu-west"].URL()).Do(t.Context(), purge, func(api.Step) { steps++ })
	if steps != 1 || !errors.Is(err, api.ErrNotReady) || !strings.Contains(err.Error(), "east-1 of us-east") {
		t.Errorf("after %d steps: %v", steps, err)
	}
}
