package sys

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var errBroken = errors.New("broken")

type monitored struct {
	*FailureMonitor
	t      *testing.T
	ctx    context.Context
	output strings.Builder
	down   string // a peer whose failures are expected
}

func withMonitor(t *testing.T, test func(*monitored)) {
	synctest.Test(t, func(t *testing.T) {
		m := &monitored{t: t, down: "none"}
		m.FailureMonitor = NewFailureMonitor(slog.New(slog.NewTextHandler(&m.output, nil)), func(task Task) bool { return task.Peer == m.down })
		m.ctx = m.Context(t.Context())
		test(m)
	})
}

// failFor makes the tasks fail now, and again after d.
func failFor(ctx context.Context, d time.Duration, tasks ...Task) {
	for _, wait := range []time.Duration{0, d} {
		time.Sleep(wait)
		for _, task := range tasks {
			task.Report(ctx, errBroken)
		}
	}
}

// want checks the number of failures, and the lines logged since the last call.
func (m *monitored) want(failures int, lines ...string) {
	m.t.Helper()
	synctest.Wait()
	logged := slices.Collect(strings.Lines(m.output.String()))
	m.output.Reset()
	if got := m.Failures(); len(got) != failures || !slices.EqualFunc(logged, lines, strings.Contains) {
		m.t.Fatalf("got %v and the lines %q, want %d failures and %q", got, logged, failures, lines)
	}
}

func TestOnlyUninterruptedFailureIsReported(t *testing.T) {
	withMonitor(t, func(m *monitored) {
		task := Task{Name: "read", Log: "ORDERS@us-east"}
		failFor(m.ctx, 29*time.Second, task)
		task.Report(m.ctx, nil)
		failFor(m.ctx, 29*time.Second, task)
		m.want(0)
		failFor(m.ctx, time.Second, task)
		m.want(1, "task=read log=ORDERS@us-east error=broken")
		failFor(m.ctx, time.Hour, task)
		m.want(1)
		task.Report(m.ctx, nil)
		m.want(0, "recovered")
	})
}

func TestCancelledTaskIsNoLongerReported(t *testing.T) {
	withMonitor(t, func(m *monitored) {
		ctx, cancel := context.WithCancel(m.ctx)
		failFor(ctx, ReportAfter, Task{Name: "read"})
		m.want(1, "keeps failing")
		cancel()
		failFor(ctx, ReportAfter, Task{Name: "read"})
		m.want(0, "ended")
	})
}

func TestExpectedFailureDoesNotCount(t *testing.T) {
	withMonitor(t, func(m *monitored) {
		task := Task{Name: "send", Peer: "eu-west"}
		task.Report(m.ctx, errBroken)
		m.down = "eu-west"
		failFor(m.ctx, time.Hour, task)
		m.down = "none"
		failFor(m.ctx, 29*time.Second, task)
		m.want(0)
	})
}

func TestFailuresOfManyLogsAreReportedTogether(t *testing.T) {
	withMonitor(t, func(m *monitored) {
		var tasks []Task
		for i := range 500 {
			tasks = append(tasks, Task{Name: "read", Log: fmt.Sprint("L", i)})
		}
		failFor(m.ctx, ReportAfter, tasks...)
		tasks[0].Report(m.ctx, nil)
		m.want(1, "keeps failing")
		if f := m.Failures()[0]; f.Log != "L1" || f.Others != 498 {
			m.t.Errorf("got %+v", f)
		}
		for _, task := range tasks {
			task.Report(m.ctx, nil)
		}
		m.want(0, "recovered")
	})
}

func TestOnlyALastingSessionIsASuccess(t *testing.T) {
	withMonitor(t, func(m *monitored) {
		task := Task{Name: "read"}
		for range 7 {
			end := task.Connected(m.ctx)
			time.Sleep(5 * time.Second)
			end()
			task.Report(m.ctx, errBroken)
		}
		m.want(1, "keeps failing")
		defer task.Connected(m.ctx)()
		time.Sleep(stableAfter)
		m.want(0, "recovered")
	})
}
