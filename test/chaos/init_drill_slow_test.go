//go:build slow

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// Files that were generated before broker.no_advertise existed let clients bypass their gateways.
func TestSlowDrillDetectsBypassedAndStoppedGateways(t *testing.T) {
	g := startGenerated(t, generatedOptions{edit: func(config string) string {
		return strings.Replace(config, "no_advertise: true", "no_advertise: false", 1)
	}})
	if out, _ := g.run("status"); !strings.Contains(out, "set broker.no_advertise: true on east-1, east-2 and east-3") {
		t.Errorf("status does not name the brokers that announce their addresses:\n%s", out)
	}

	stopped := g.gateway("west")
	stopped.process.Kill()
	for _, flags := range [][]string{nil, {"--dry-run"}} {
		if _, out, code := g.runDrill("west", flags...); code != exitRefused || !strings.Contains(out, "cannot probe the gateway at "+stopped.address()) {
			t.Errorf("with a stopped gateway and the flags %v, the drill exited with code %d:\n%s", flags, code, out)
		}
	}
	if _, out, code := g.runDrill("west", "--dry-run", "--skip", stopped.address()); code != 0 {
		t.Errorf("the dry run without that gateway exited with code %d:\n%s", code, out)
	}

	report, out, code := g.runDrill("west", "--skip", stopped.address()+",rocketmq")
	if code != 1 || report.Passed || !strings.Contains(out, "it has learned the broker address") {
		t.Errorf("with a gateway that clients can bypass, the drill exited with code %d:\n%s", code, out)
	}
}

// Only the leader of a region's control log can fail it back. Here that leader changes while the region is drained.
func TestSlowDrillFailsBackAfterLeaderChange(t *testing.T) {
	g := startGenerated(t, generatedOptions{})
	var drill sync.WaitGroup
	defer drill.Wait()
	drill.Go(func() {
		if err := g.try("drill", "east", "--subject", drillSubject, "--hold", "15s", "--skip", "rocketmq", "--yes"); err != nil {
			t.Error(err)
		}
	})

	// A dry run of the failback succeeds once the region is drained, and names the leader.
	var plan api.Outcome
	g.await(func() error {
		out, code := g.run("failback", "east", "--dry-run", "--json")
		if code != 0 {
			return errors.New(out)
		}
		return json.Unmarshal([]byte(out), &plan)
	})
	g.mustRun("broker", "drain", plan.Node, "--yes")
	drill.Wait()
	g.mustRun("broker", "drain", plan.Node, "--undo", "--yes")
	g.awaitHealthy()
}

var backendUp = regexp.MustCompile(`geomq_gateway_backend_state{.*state="up"} 1`)

// startWithPartialLogs starts three regions. us-east has a gateway that prefers eu-west, and each of the given logs is
// held by us-east and one other region.
func startWithPartialLogs(t *testing.T, others map[geo.LogName]geo.Region) (r *Regions, drill []string) {
	r = StartRegions(t, Options{Configure: func(c *configs.Config) {
		for name, other := range others {
			c.Logs = append(c.Logs, configs.Log{Name: name, Topics: []geo.Topic{geo.Topic(name + ".>")}, Regions: []geo.Region{"us-east", other}})
		}
		if c.Region == "us-east" {
			c.Listen.Gateway = testkit.FreePort(t)
			c.Gateway.Prefer = []geo.Region{"eu-west"}
		}
	}})
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	// Just after the start, the gateway would move its clients to whichever backend it first finds ready.
	testkit.Await(t, time.Minute, func(context.Context) error {
		metrics, err := scrapeMetrics(r.site(t, "us-east"))
		if err != nil {
			return err
		}
		if up := len(backendUp.FindAllString(metrics, -1)); up < 3 {
			return fmt.Errorf("%d of the gateway's backends are up", up)
		}
		return nil
	})
	return r, []string{"drill", "us-east", "--subject", "PAYMENTS.drill", "--hold", "1s", "--yes", "--admin", r.site(t, "eu-west").Admin}
}

func TestSlowRegionFailsOverToTheRegionWithItsLogs(t *testing.T) {
	r, drill := startWithPartialLogs(t, map[geo.LogName]geo.Region{"PAYMENTS": "ap-south"})
	out, code := testkit.Run(t, drill...)
	if code != 0 || !strings.Contains(out, "nats.go consumer") || strings.Contains(out, "warning") {
		t.Fatalf("the drill exited with code %d:\n%s", code, out)
	}
	admin := []string{"--admin", r.site(t, "eu-west").Admin}
	if out, _ := testkit.Run(t, slices.Concat([]string{"events"}, admin)...); !strings.Contains(out, "failed over to ap-south") {
		t.Errorf("us-east has not failed over to ap-south:\n%s", out)
	}
	if out, _ := testkit.Run(t, slices.Concat([]string{"events", "--kind", "region.order"}, admin)...); strings.Contains(out, "interrupted") {
		t.Errorf("the drill has interrupted its own failback:\n%s", out)
	}
	// The drill had no subject for this log, so its probes must not have been stored.
	if out, _ := testkit.Run(t, slices.Concat([]string{"log", "show", string(Log) + "@us-east", "--json"}, admin)...); !strings.Contains(out, `"last": 0,`) {
		t.Errorf("%s is not empty:\n%s", Log, out)
	}
}

func TestSlowDrillFailsIfNoRegionHasAllLogs(t *testing.T) {
	r, drill := startWithPartialLogs(t, map[geo.LogName]geo.Region{"PAYMENTS": "eu-west", "REFUNDS": "ap-south"})
	const limit = "its gateways fail over to eu-west, where clients cannot use REFUNDS"
	if out, _ := testkit.Run(t, "status", "--admin", r.site(t, "eu-west").Admin); !strings.Contains(out, limit) {
		t.Errorf("status does not report the limit:\n%s", out)
	}
	out, code := testkit.Run(t, drill...)
	if code != 1 || !strings.Contains(out, limit) || !strings.Contains(out, "connected to eu-west, which does not hold REFUNDS") {
		t.Errorf("the drill exited with code %d:\n%s", code, out)
	}
}

func scrapeMetrics(site *site) (string, error) {
	response, err := http.Get(site.Admin + "/metrics")
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return string(text), err
}
