//go:build slow

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// One of four brokers that share a log's queues is killed or paused. The status must respond quickly, show the region
// as up throughout, and name the queues that wait for that broker.
func TestSlowStatusWithBrokerDown(t *testing.T) {
	t.Parallel()
	for how, end := range map[string]func(*Regions, testing.TB, string){"dead": (*Regions).Kill, "stopped": (*Regions).Stop} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			statusWithout(t, end)
		})
	}
}

func statusWithout(t *testing.T, end func(*Regions, testing.TB, string)) {
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 4},
		Configure: func(c *configs.Config) {
			if c.Logs[0].Queues = 4; c.Region == "us-east" {
				c.Logs[0].Mode = configs.ModeMultiMaster
			}
		},
	})
	const gone = "us-east-2"
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if st := statusOf(t, r, "eu-west"); len(queuesOf(st, gone)) != 1 || len(waiting(st)) > 0 {
			return fmt.Errorf("%s keeps %v, and %v wait", gone, queuesOf(st, gone), waiting(st))
		}
		return nil
	})
	own := queuesOf(statusOf(t, r, "eu-west"), gone)
	end(r, t, gone)
	fastest := time.Hour
	for matches, since := 0, time.Now(); matches < 5; {
		began := time.Now()
		st := statusOf(t, r, "eu-west")
		fastest = min(fastest, time.Since(began))
		at := slices.IndexFunc(st.Regions, func(r api.Region) bool { return r.Name == "us-east" })
		if st.Regions[at].State != api.RegionUp {
			t.Fatalf("three brokers are up, but the region is %s: %s", st.Regions[at].State, strings.Join(st.Problems, "\n"))
		}
		if got := waiting(st); slices.Equal(got, own) {
			matches++
		} else if len(got) > 0 || time.Since(since) > time.Minute {
			t.Fatalf("waiting queues: got %v, want %v", got, own)
		}
		after(t, 200*time.Millisecond)
	}
	if fastest > time.Second {
		t.Errorf("no status arrived in less than %s", fastest)
	}
}

// statusOf returns a region's view of the whole deployment.
func statusOf(t *testing.T, r *Regions, region string) (st api.Status) {
	t.Helper()
	answer, err := http.Get(r.admin(region) + "/api/v1/status?scope=all")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if err := json.NewDecoder(answer.Body).Decode(&st); err != nil {
		t.Fatal(err)
	}
	return st
}

// queuesOf returns the queues of us-east that a broker stores.
func queuesOf(st api.Status, broker string) []string {
	return streamsWhere(st, func(l api.Log) bool {
		return slices.ContainsFunc(l.Copies, func(c api.Copy) bool { return c.Node == broker })
	})
}

// waiting returns the queues that are unavailable because their broker is down.
func waiting(st api.Status) []string {
	return streamsWhere(st, func(l api.Log) bool { return l.State == api.LogWaiting && l.Problem != "" })
}

func streamsWhere(st api.Status, which func(api.Log) bool) (streams []string) {
	for _, l := range st.Logs {
		if l.Log == Log && l.Origin == "us-east" && l.Region == "us-east" && which(l) {
			streams = append(streams, l.Stream)
		}
	}
	return streams
}
