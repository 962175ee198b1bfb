//go:build slow && linux

package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

var (
	confirmEvents  = flag.Int("confirm.events", 150_000, "messages in each throughput measurement of BenchmarkConfirmedLog")
	confirmSamples = flag.Int("confirm.samples", 3000, "messages in each of its latency measurements")
	confirmBrokers = flag.Int("confirm.brokers", 1, "geomq brokers in the producer's region: 1 or 3")
)

const (
	siteRoundTrip   = 80 * time.Millisecond
	confirmInFlight = 8000
	// warmUpSamples precede the samples of a latency measurement.
	warmUpSamples = 300
)

// The systems, and the simulated network without any of them.
const (
	confirmedLog    = "confirm"
	ordinaryLog     = "no confirm"
	stretchedStream = "stretched NATS"
	networkOnly     = "network"
)

// The measurements.
const (
	p50Latency     = "latency at 1,000/s, p50"
	p99Latency     = "latency at 1,000/s, p99"
	pacedCPU       = "broker CPU at 1,000/s"
	ackedRate      = "throughput until acknowledged"
	replicatedRate = "throughput until replicated"
	saturatedCPU   = "broker CPU at that throughput"
)

// sites are the regions. The producer is in the first.
var sites = []geo.Region{sourceRegion, sinkRegion, "ap-south"}

// BenchmarkConfirmedLog compares a log with the option confirm, the same log without it, and a plain NATS stream whose
// three replicas are stretched over the same sites. Each iteration is a round that starts every system anew. Run it with
// -v. The package comment describes the method.
func BenchmarkConfirmedLog(b *testing.B) {
	b.Setenv("GOGC", "") // TestMain sets it, which would disable the brokers' heap pacer
	cfg := &Config{Program: testkit.Binary(b), Brokers: *confirmBrokers}
	cfg.Events = *confirmEvents
	cfg.Input = os.Getenv(testkit.EventsVariable)
	cfg.Progress = func(line string) { b.Log(line) }
	events, meanBytes, err := loadEvents(cfg)
	if err != nil {
		b.Fatal(err)
	}
	result := &Comparison{MeanBytes: meanBytes}
	order := []string{confirmedLog, ordinaryLog, stretchedStream, networkOnly}
	for b.Loop() {
		for _, side := range order {
			b.Log(side)
			t := &siteTrial{trial: &trial{cfg: cfg, side: side, events: events, result: result}}
			if err := errors.Join(t.run(b.Context()), t.close()); err != nil {
				b.Fatalf("%s: %v", side, err)
			}
		}
		order = append(order[1:], order[0])
	}
	b.Logf("%d events of %.0f bytes; median (range) of %d rounds\n%s", len(events), meanBytes, b.N, confirmReport(result))
}

// siteTrial is one round of one system.
type siteTrial struct {
	*trial
	// leader is a client of the broker that leads trialStream.
	leader jetstream.JetStream
	// replicas are clients of geomq's other regions.
	replicas []jetstream.JetStream
	// published is the number of messages so far.
	published uint64
}

func (t *siteTrial) run(ctx context.Context) error {
	start := t.startGeomq
	switch t.side {
	case networkOnly:
		return t.measureNetwork()
	case stretchedStream:
		start = t.startStretched
	}
	if err := start(ctx); err != nil {
		return err
	}
	if err := t.measureCPU(pacedCPU, func() error { return t.measureLatency(ctx) }); err != nil {
		return err
	}
	return t.measureCPU(saturatedCPU, func() error { return t.measureThroughput(ctx) })
}

// measureCPU records the CPU time of all brokers for each message that work publishes.
func (t *siteTrial) measureCPU(name string, work func() error) error {
	before, err := t.usage()
	if err != nil {
		return err
	}
	earlier := t.published
	if err := work(); err != nil {
		return err
	}
	after, err := t.usage()
	spent := after.CPU - before.CPU
	t.record(name, "µs/msg", float64(spent.Microseconds())/float64(t.published-earlier))
	return err
}

func (t *siteTrial) measureLatency(ctx context.Context) error {
	acks := make(chan jetstream.PubAckFuture, warmUpSamples+*confirmSamples)
	publish := func() error {
		e := t.events[t.published%uint64(len(t.events))]
		t.published++
		ack, err := t.leader.PublishAsync(e.subject, e.body)
		if err == nil {
			acks <- ack
		}
		return err
	}
	awaitAck := func() error {
		ack := <-acks
		select {
		case <-ack.Ok():
			return nil
		case err := <-ack.Err():
			return err
		case <-time.After(stallTimeout):
			return fmt.Errorf("%w: no acknowledgement for %s", ErrStuck, stallTimeout)
		}
	}
	if err := t.sampleLatency(publish, awaitAck); err != nil {
		return err
	}
	return t.awaitReplicas(ctx)
}

// measureNetwork measures the latency of an echo through a proxy like those between the sites.
func (t *siteTrial) measureNetwork() error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	proxy, err := lab.NewProxy(listener.Addr().String())
	if err != nil {
		return err
	}
	defer proxy.Close()
	proxy.Open(siteRoundTrip)
	near, err := net.Dial("tcp", proxy.Addr())
	if err != nil {
		return err
	}
	defer near.Close()
	far, err := listener.Accept()
	if err != nil {
		return err
	}
	defer far.Close()
	go func() { _, _ = io.Copy(far, far) }() // ends when the connection is closed

	send := func() error {
		_, err := near.Write([]byte{0})
		return err
	}
	receive := func() error {
		_, err := io.ReadFull(near, []byte{0})
		return err
	}
	return t.sampleLatency(send, receive)
}

const latencyInterval = time.Millisecond

// sampleLatency sends a request every latencyInterval, without waiting for replies, and records their latency. Each
// call of receive must wait for the oldest outstanding reply.
func (t *siteTrial) sampleLatency(send, receive func() error) error {
	total := warmUpSamples + *confirmSamples
	sent := make(chan time.Time, total)
	var sendErr error // valid once sent is closed
	go func() {
		defer close(sent)
		began := time.Now()
		for i := range total {
			time.Sleep(time.Until(began.Add(time.Duration(i) * latencyInterval)))
			at := time.Now()
			if sendErr = send(); sendErr != nil {
				return
			}
			sent <- at
		}
	}()
	var millis []float64
	for at := range sent {
		if err := receive(); err != nil {
			return err
		}
		latency := time.Since(at)
		if latency < siteRoundTrip && t.side != ordinaryLog {
			return fmt.Errorf("a reply took only %s, so it has not waited for another site", latency)
		}
		millis = append(millis, latency.Seconds()*1000)
	}
	if sendErr != nil {
		return sendErr
	}
	millis = millis[warmUpSamples:]
	slices.Sort(millis)
	t.record(p50Latency, "ms", median(millis))
	t.record(p99Latency, "ms", millis[len(millis)*99/100])
	return nil
}

func (t *siteTrial) measureThroughput(ctx context.Context) error {
	p, err := newProducer(t.leader.Conn().ConnectedUrl(), trialStream, confirmInFlight, nats.Secure(t.ClientTLS))
	if err != nil {
		return err
	}
	defer p.conn.Close()
	began := time.Now()
	if err := p.publishAll(ctx, t.events); err != nil {
		return err
	}
	t.published += uint64(len(t.events))
	t.record(ackedRate, "msg/s", float64(len(t.events))/time.Since(began).Seconds())
	if err := t.awaitReplicas(ctx); err != nil {
		return err
	}
	t.record(replicatedRate, "msg/s", float64(len(t.events))/time.Since(began).Seconds())

	// geomq seals a burst after it has ended, and that belongs to its CPU time. Polling earlier would add to it.
	sys.Sleep(ctx, cooldownTime)
	if t.side == stretchedStream {
		return nil
	}
	return lab.Within(ctx, "seal the replicas", t.checkSealed)
}

// confirmReport returns a table of all measurements, and of the confirmed log relative to the others.
func confirmReport(result *Comparison) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 3, ' ', 0)
	sides := []string{confirmedLog, ordinaryLog, stretchedStream, networkOnly}
	fmt.Fprintf(table, "\t%s\n", strings.Join(sides, "\t"))
	metrics := map[string]*Metric{}
	for _, m := range result.Metrics {
		metrics[m.Name] = m
		decimals := 1
		if m.Unit == "msg/s" {
			decimals = 0
		}
		fmt.Fprintf(table, "%s (%s)", m.Name, m.Unit)
		for _, side := range sides {
			fmt.Fprintf(table, "\t%s", medianAndRange(m.Values[side], decimals))
		}
		fmt.Fprintln(table)
	}

	// Load on the machine changes between rounds, so only results of the same round are compared.
	compare := func(name, operator, side string) {
		values := slices.Clone(metrics[name].Values[confirmedLog])
		for round, other := range metrics[name].Values[side] {
			if operator == "-" {
				values[round] -= other
			} else {
				values[round] /= other
			}
		}
		fmt.Fprintf(table, "%s: %s %s %s\t%s\n", name, confirmedLog, operator, side, medianAndRange(values, 2))
	}
	fmt.Fprintln(table)
	compare(p50Latency, "-", networkOnly)
	compare(p99Latency, "-", networkOnly)
	compare(ackedRate, "/", ordinaryLog)
	compare(replicatedRate, "/", ordinaryLog)
	compare(ackedRate, "/", stretchedStream)
	compare(pacedCPU, "/", ordinaryLog)
	compare(saturatedCPU, "/", ordinaryLog)
	_ = table.Flush() // a strings.Builder cannot fail
	return text.String()
}

func medianAndRange(values []float64, decimals int) string {
	if len(values) == 0 {
		return ""
	}
	sorted := slices.Sorted(slices.Values(values))
	return fmt.Sprintf("%.*f (%.*f to %.*f)", decimals, median(sorted), decimals, sorted[0], decimals, sorted[len(sorted)-1])
}
