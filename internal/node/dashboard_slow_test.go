//go:build slow

package node_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"strconv"
	"sync"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// serving matches the functions that serve the dashboard and metrics, or collect data for them.
const serving = `^geomq/internal/admin|^net/http\.\(\*conn\)\.serve|prometheus|^geomq/mirror\.\(\*(meter|starving)\)|^geomq/internal/node/operations/status|\.WatchLag`

// BenchmarkDashboardCost measures the CPU that an open dashboard and a metrics scrape every 15 s use
// while eu-west replicates 100,000 messages a second. It includes us-east, which is in the same process.
func BenchmarkDashboardCost(b *testing.B) {
	const (
		n, links = 2_000_000, 100 // entries, and links in both directions
		wire     = 920_000        // bytes a second, for 100,000 entries
		bound    = 2.0            // per cent of a core, for two nodes
	)
	w := newDeployment(b, func(c *configs.Config) {
		for i := range links/2 - 1 {
			c.Logs = append(c.Logs, configs.Log{Name: geo.LogName(fmt.Sprintf("LOG%dX", i)), Topics: []geo.Topic{geo.Topic(fmt.Sprintf("log%d.>", i))}})
		}
	}, "us-east", "eu-west")
	w.holds("eu-west", "ORDERS@us-east", 0)
	steady := api.SetLinksRequest{From: "us-east", To: "eu-west", Log: "ORDERS", LinkSettings: api.LinkSettings{MaxRate: wire}}
	wantOutcome(b, 0)(w.nodes["eu-west"].Backend().SetLinks(b.Context(), steady, ignoreSteps))
	w.stop("eu-west")
	js := w.client("us-east")
	for i := range n {
		if _, err := js.PublishAsync("orders.created."+strconv.Itoa(i%500), fmt.Appendf(nil, `{"id":%d,"state":"created","customer":%d}`, i, i*7919%100_003)); err != nil {
			b.Fatal(err)
		}
		if i%2000 == 0 {
			<-js.PublishAsyncComplete()
		}
	}
	<-js.PublishAsyncComplete()
	w.start("eu-west")
	w.await("eu-west")

	path := filepath.Join(b.TempDir(), "cpu.pprof")
	profile, err := os.Create(path)
	if err != nil {
		b.Fatal(err)
	}
	orders := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	first, began := w.linkOf("eu-west", orders), time.Now()
	if err := pprof.StartCPUProfile(profile); err != nil {
		b.Fatal(err)
	}
	polling, stop := context.WithCancel(b.Context())
	var pollers sync.WaitGroup
	for path, pause := range map[string]time.Duration{
		"/api/v1/desk?scope=all": time.Second, "/api/v1/lags?scope=all": 10 * time.Second, "/metrics": 15 * time.Second,
	} {
		pollers.Go(func() { pollURL(polling, w.nodes["eu-west"].Admin()+path, pause) })
	}
	testkit.Await(b, 3*time.Minute, func(context.Context) error {
		if l := w.linkOf("eu-west", orders); l.Applied < n {
			return fmt.Errorf("at %d", l.Applied)
		}
		return nil
	})
	took := time.Since(began)
	stop()
	pollers.Wait()
	pprof.StopCPUProfile()
	if err := profile.Close(); err != nil {
		b.Fatal(err)
	}
	dashboard, all := cpuTime(b, path, serving)
	part := 100 * dashboard.Seconds() / took.Seconds()
	b.Logf("%.0f entries/s for %.0f s: %s of %s of processor time, %.2f %% of a core", float64(n-first.Applied)/took.Seconds(), took.Seconds(), dashboard, all, part)
	b.ReportMetric(part, "%core")
	if part > bound {
		b.Errorf("metrics, history and status cost %.2f %% of a core at both nodes, more than %.0f %%", part, bound)
	}
}

// pollURL fetches a URL repeatedly.
func pollURL(ctx context.Context, url string, pause time.Duration) {
	for ctx.Err() == nil {
		if request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil); err == nil {
			if answer, err := http.DefaultClient.Do(request); err == nil {
				io.Copy(io.Discard, answer.Body)
				answer.Body.Close()
			}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// cpuTime returns the CPU time in the matching functions of a profile and their callees, and the total.
func cpuTime(t testing.TB, profile, functions string) (matching, all time.Duration) {
	t.Helper()
	text, err := exec.CommandContext(t.Context(), "go", "tool", "pprof", "-top", "-nodecount=100000", "-nodefraction=0", "-focus="+functions, "-ignore=node_test", profile).CombinedOutput()
	found := regexp.MustCompile(`accounting for (\S+), .* of (\S+) total`).FindSubmatch(text)
	if err != nil || found == nil {
		t.Fatalf("%v: %s", err, text)
	}
	for i, d := range []*time.Duration{&matching, &all} {
		if *d, err = time.ParseDuration(string(found[i+1])); err != nil {
			t.Fatal(err)
		}
	}
	return matching, all
}
