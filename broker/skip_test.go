package broker

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/testkit/parallel"
)

// skip opens an Appender after last and skips through an offset.
func skip(t testing.TB, l *CommitLog, last, through geo.Offset) {
	t.Helper()
	var reported []geo.Offset
	a, err := l.Appender(deadline(t), logstore.AppenderConfig{Last: last, OnApplied: func(o geo.Offset) { reported = append(reported, o) }})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if err := a.Skip(deadline(t), through); err != nil {
		t.Fatal(err)
	}
	if len(reported) != 1 || reported[0] != through || a.Applied() != through {
		t.Fatalf("applied %v, want %d", reported, through)
	}
	if err := a.Skip(deadline(t), through); err != nil || len(reported) != 1 {
		t.Fatalf("repeated skip: %v, reported %v", err, reported)
	}
}

func sameExtent(t testing.TB, l *CommitLog, first, last geo.Offset, entries uint64) {
	t.Helper()
	if e := extentOf(t, l); e.First != first || e.Last != last || e.Entries != entries {
		t.Fatalf("the log holds %v with %d entries, want %d…%d with %d", e.Range(), e.Entries, first, last, entries)
	}
}

// The holes must be the same for a reader and after a restart.
func TestSkippedOffsetsHaveNoEntries(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "eu-west")
	b := openBroker(t, cfg)
	l := openReplica(t, b, 1)
	a, err := l.Appender(deadline(t), logstore.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	steps := []error{
		a.Append(deadline(t), makeEntries(1, 100)), a.Skip(deadline(t), 10_100), a.Append(deadline(t), makeEntries(10_101, 10_110)),
		a.Skip(deadline(t), 10_111), a.Append(deadline(t), makeEntries(10_112, 10_120)), a.Settle(deadline(t)),
	}
	if err := errors.Join(steps...); err != nil {
		t.Fatal(err)
	}
	want := append(append(makeEntries(1, 100), makeEntries(10_101, 10_110)...), makeEntries(10_112, 10_120)...)
	sameExtent(t, l, 1, 10_120, uint64(len(want)))
	sameEntries(t, readTo(t, l, 1, 10_120), want)
	b.Close()
	l = openReplica(t, openBroker(t, cfg), 1)
	sameExtent(t, l, 1, 10_120, uint64(len(want)))
	sameEntries(t, readTo(t, l, 1, 10_120), want)
}

// Skip fails if the log does not end at the expected offset.
func TestSkippingIsFenced(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	late, err := l.Appender(deadline(t), logstore.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer late.Close()
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 10))
	if err := late.Skip(deadline(t), 5000); !errors.Is(err, jsapi.ErrFenced) {
		t.Fatalf("got %v", err)
	}
	if end, err := l.Fence(deadline(t)); err != nil || end != 10 {
		t.Fatalf("the log ends at %d, %v", end, err)
	}
	stopped, err := l.Appender(deadline(t), logstore.AppenderConfig{Last: 10})
	if err != nil {
		t.Fatal(err)
	}
	defer stopped.Close()
	ctx, cancel := context.WithCancel(deadline(t))
	cancel()
	if err := stopped.Skip(ctx, 5000); !errors.Is(err, context.Canceled) || stopped.Err() == nil {
		t.Fatalf("got %v, %v", err, stopped.Err())
	}
}

// killedData names the environment variable with the data directory of the broker that is killed.
const killedData = "GEOMQ_TEST_KILLED_DATA"

// TestMain also runs the child process that TestHoleSurvivesKill kills.
func TestMain(m *testing.M) {
	if data := os.Getenv(killedData); data != "" {
		skipAndHang(data)
	}
	parallel.Sample("TestCluster") // the other clusters run with -tags deployment
	parallel.Run(m, 24)
}

// killedSteps describes what is written to each log before the kill.
var killedSteps = map[geo.LogName]struct{ entries, through geo.Offset }{
	"EMPTY": {0, 10_000}, "SOME": {10, 10_010}, "BLOCKS": {10, 150_000}, "TWICE": {10, 100_000},
}

func killedConfig(data string) Config {
	return Config{Name: "eu-west-1", Cluster: "eu-west", Data: data, Listen: "127.0.0.1:0", Secret: secret}
}

// skipAndHang makes holes and waits to be killed.
func skipAndHang(data string) {
	ctx := context.Background()
	b, err := Open(ctx, killedConfig(data))
	for name, c := range killedSteps {
		var l *CommitLog
		var a *logstore.Appender
		if err == nil {
			l, err = b.OpenReplica(ctx, logdef.ReplicaConfig{ID: geo.CommitLog{Log: name, Queue: geo.SoleQueue, Origin: "us-east"}})
		}
		if err == nil {
			a, err = l.Appender(ctx, logstore.AppenderConfig{})
		}
		if err == nil {
			err = errors.Join(a.Append(ctx, makeEntries(1, c.entries)), skipTwice(ctx, a, name, c.through))
		}
	}
	if err != nil {
		println(err.Error())
		os.Exit(1)
	}
	println("ready")
	<-ctx.Done()
}

// skipTwice makes two adjacent holes in the log TWICE.
func skipTwice(ctx context.Context, a *logstore.Appender, name geo.LogName, through geo.Offset) error {
	if name != "TWICE" {
		return a.Skip(ctx, through)
	}
	return errors.Join(a.Skip(ctx, through/2), a.Skip(ctx, through))
}

// The process is killed right after the skips. The end must not move back.
func TestHoleSurvivesKill(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	program := exec.CommandContext(deadline(t), os.Args[0])
	program.Env = append(os.Environ(), killedData+"="+data)
	output, err := program.StderrPipe()
	if err == nil {
		err = program.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	word := make([]byte, 6)
	if _, err := output.Read(word); err != nil || string(word) != "ready\n" {
		t.Fatalf("the program said %q, %v", word, err)
	}
	if err := program.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = program.Wait() // killed
	for start := range 2 {
		b, err := Open(deadline(t), killedConfig(data))
		if err != nil {
			t.Fatal(err)
		}
		for name, c := range killedSteps {
			id := geo.CommitLog{Log: name, Queue: geo.SoleQueue, Origin: "us-east"}
			l, err := b.Lookup(deadline(t), id)
			if err != nil {
				t.Fatal(err)
			}
			if e := extentOf(t, l); e.Last != c.through {
				t.Errorf("at start %d, %s holds %+v, want the end %d", start, name, e, c.through)
			}
			if l, err = b.OpenReplica(deadline(t), logdef.ReplicaConfig{ID: id}); err != nil {
				t.Fatal(err)
			}
			if e := extentOf(t, l); e.Last != c.through || e.Entries != uint64(c.entries) {
				t.Errorf("at start %d, %s holds %+v once opened, want %d entries and the end %d", start, name, e, c.entries, c.through)
			}
		}
		b.Close()
	}
}

func BenchmarkSkip(b *testing.B) {
	for name, n := range map[string]geo.Offset{"10,000": 10_000, "1,000,000": 1_000_000} {
		b.Run(name, func(b *testing.B) {
			for range b.N {
				l := openReplica(b, openBroker(b, testConfig(b, "eu-west")), 1)
				appendAll(b, l, logstore.AppenderConfig{}, makeEntries(1, 10))
				begin := time.Now()
				skip(b, l, 10, 10+n)
				b.ReportMetric(time.Since(begin).Seconds(), "s/skip")
			}
		})
	}
}
