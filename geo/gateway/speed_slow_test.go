//go:build slow

package gateway_test

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// burst and singles are the publishes per round for throughput and for latency.
const (
	burst   = 12_000
	singles = 300
)

// BenchmarkGatewayOverhead compares a gateway with a direct connection: pipelined throughput, and the latency of single
// publishes. It alternates many short rounds and uses the median over pairs, because single pairs vary widely on a busy
// machine. It fails if the whole 95% confidence interval misses the bound. If the interval contains the bound, the run
// is inconclusive.
func BenchmarkGatewayOverhead(b *testing.B) {
	const pairs, minRatio, maxAdded = 120, 0.95, 200 * time.Microsecond
	s := startProcess(b, "")
	addStream(b, s.address)
	gateway, through := launch(b, gatewayEnv+"="+s.address)
	sides := [2]jetstream.JetStream{streamAt(b, s.address), streamAt(b, through)}
	for _, js := range sides {
		throughput(b, js) // to warm up
	}
	var ratios, extra []float64
	work := func() [2]time.Duration {
		return [2]time.Duration{cpuTime(b, gateway.Process.Pid), cpuTime(b, s.cmd.Process.Pid) + cpuTime(b, os.Getpid())}
	}
	var gatewayWork, restWork time.Duration // in bursts through the gateway
	for pair := range pairs {
		var rate [2]float64
		var rtt [2]time.Duration
		for i := range sides {
			side := (i + pair) % 2
			before := work()
			rate[side] = throughput(b, sides[side])
			if after := work(); side == 1 {
				gatewayWork += after[0] - before[0]
				restWork += after[1] - before[1]
			}
			rtt[side] = roundTrip(b, sides[side])
		}
		ratios = append(ratios, rate[1]/rate[0])
		extra = append(extra, float64(rtt[1]-rtt[0]))
	}
	low, ratio, high := interval(ratios)
	fast, added, slow := interval(extra)
	b.Logf("throughput %.1f %% of direct (%.1f to %.1f)", 100*ratio, 100*low, 100*high)
	b.Logf("p50 %s more than direct (%s to %s)", time.Duration(added), time.Duration(fast), time.Duration(slow))
	b.Logf("processor in bursts through the gateway: %s for it, %s for client and server: %.1f %%",
		gatewayWork, restWork, 100*float64(gatewayWork)/float64(restWork))
	b.ReportMetric(100*ratio, "%throughput")
	b.ReportMetric(added/1000, "added-µs")
	if high < minRatio {
		b.Errorf("the gateway costs at least %.1f %% of the throughput", 100*(1-high))
	}
	if time.Duration(fast) > maxAdded {
		b.Errorf("the gateway adds at least %s", time.Duration(fast))
	}
}

func streamAt(t testing.TB, address string) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.New(connect(t, address), jetstream.WithPublishAsyncMaxPending(4000))
	if err != nil {
		t.Fatal(err)
	}
	return js
}

// throughput returns the acks per second.
func throughput(t testing.TB, js jetstream.JetStream) float64 {
	t.Helper()
	body := make([]byte, 256)
	began := time.Now()
	for range burst {
		if _, err := js.PublishAsync("orders.created", body, jetstream.WithStallWait(time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case <-js.PublishAsyncComplete():
	case <-time.After(time.Minute):
		t.Fatal("acks are missing after a minute")
	}
	return burst / time.Since(began).Seconds()
}

// roundTrip returns the median latency of single publishes.
func roundTrip(t testing.TB, js jetstream.JetStream) time.Duration {
	t.Helper()
	rtts := make([]time.Duration, singles)
	for i := range rtts {
		began := time.Now()
		if _, err := js.Publish(t.Context(), "orders.created", fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
		rtts[i] = time.Since(began)
	}
	slices.Sort(rtts)
	return rtts[len(rtts)/2]
}

// interval returns the median and its 95% confidence interval.
func interval(all []float64) (low, middle, high float64) {
	slices.Sort(all)
	n := len(all)
	reach := int(math.Ceil(0.98 * math.Sqrt(float64(n))))
	return all[n/2-reach], all[n/2], all[n/2+reach]
}

// cpuTime returns the CPU time of a process, or 0 if it is unavailable.
func cpuTime(t testing.TB, pid int) time.Duration {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	var user, system int64
	if _, err := fmt.Sscan(fields[11]+" "+fields[12], &user, &system); err != nil {
		t.Fatal(err)
	}
	return time.Duration(user+system) * 10 * time.Millisecond
}
