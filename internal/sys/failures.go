package sys

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	// ReportAfter is how long a task must keep failing before it is reported. Elections and restarts cause shorter failures.
	ReportAfter = 30 * time.Second
	// stableAfter is how long a session must last to count as a success.
	stableAfter = 10 * time.Second
)

// Task identifies background work that is retried until it succeeds.
type Task struct {
	// Name is a constant that completes "could not", such as "read a control log".
	Name string
	// Log is the stream that the task works on, and Peer the region or node that it needs. Both are optional.
	Log, Peer string
}

// Report passes the result of an attempt to the FailureMonitor in ctx, if there is one. A failure is remembered until the
// task reports nil or ctx is cancelled, so ctx must be that of the task and not that of one attempt.
func (t Task) Report(ctx context.Context, err error) {
	if m, ok := ctx.Value(monitorKey{}).(*FailureMonitor); ok && ctx.Err() == nil {
		m.report(ctx, t, err)
	}
}

// Connected is for a task that returns only when it fails, such as a reader. Opening a reader proves little, because its
// first read may fail every time. Connected therefore reports a success only if the session lasts. Call end when it ends.
func (t Task) Connected(ctx context.Context) (end func()) {
	timer := time.AfterFunc(stableAfter, func() { t.Report(ctx, nil) })
	return func() { timer.Stop() }
}

// Retry calls attempt until it succeeds, and reports each result. It returns false if ctx is cancelled first.
func (t Task) Retry(ctx context.Context, interval time.Duration, attempt func() error) bool {
	return Poll(ctx, interval, func() bool {
		err := attempt()
		t.Report(ctx, err)
		return err == nil
	})
}

// Failure describes a task whose attempts have all failed for at least ReportAfter.
type Failure struct {
	Task
	Since time.Time
	Err   error // of the last attempt
	// Others is the number of further tasks with this name that fail too.
	Others int
}

// FailureMonitor finds the lasting failures among the tasks of one node. Tasks of the same name are logged and listed
// together, so the output does not grow with the number of logs. It is safe for concurrent use.
type FailureMonitor struct {
	log      *slog.Logger
	expected func(Task) bool

	mu      sync.Mutex // guards the fields below
	failing map[Task]*streak
	lasting map[string]int // the number of lasting streaks, by task name
}

// streak is a series of failed attempts.
type streak struct {
	since   time.Time
	err     error
	lasting bool
	unwatch func() bool // stops waiting for the cancellation of the task
}

type monitorKey struct{}

// NewFailureMonitor returns a monitor. expected reports whether a task cannot succeed now for a cause that is reported
// elsewhere, such as a region that is down. Such a failure does not count.
func NewFailureMonitor(log *slog.Logger, expected func(Task) bool) *FailureMonitor {
	return &FailureMonitor{log: log, expected: expected, failing: map[Task]*streak{}, lasting: map[string]int{}}
}

// Context returns a context whose tasks report to m.
func (m *FailureMonitor) Context(parent context.Context) context.Context {
	return context.WithValue(parent, monitorKey{}, m)
}

func (m *FailureMonitor) report(ctx context.Context, t Task, err error) {
	if err == nil {
		m.forget(t, "a task has recovered")
		return
	}
	m.log.Debug("an attempt failed, retrying", t.attributes("error", err)...)
	if m.expected(t) {
		m.forget(t, "a failing task now waits for another problem; see geomq status")
		return
	}
	if m.extend(ctx, t, err) {
		m.log.Error("a task keeps failing; see geomq status", t.attributes("error", err)...)
	}
}

// extend adds a failure to the task's streak, and reports whether that has become the first lasting one of its name.
func (m *FailureMonitor) extend(ctx context.Context, t Task, err error) (first bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.failing[t]
	if s == nil {
		s = &streak{since: time.Now()}
		s.unwatch = context.AfterFunc(ctx, func() { m.forget(t, "a failing task has ended on this node") })
		m.failing[t] = s
	}
	s.err = err
	if s.lasting || time.Since(s.since) < ReportAfter {
		return false
	}
	s.lasting = true
	m.lasting[t.Name]++
	return m.lasting[t.Name] == 1
}

// forget ends the task's streak, and logs the message if that was the last lasting one of its name.
func (m *FailureMonitor) forget(t Task, message string) {
	last := false
	m.mu.Lock()
	if s := m.failing[t]; s != nil {
		s.unwatch()
		delete(m.failing, t)
		if s.lasting {
			m.lasting[t.Name]--
			last = m.lasting[t.Name] == 0
		}
	}
	m.mu.Unlock()
	if last {
		m.log.Info(message, t.attributes()...)
	}
}

func (t Task) attributes(more ...any) []any {
	all := []any{"task", t.Name}
	if t.Log != "" {
		all = append(all, "log", t.Log)
	}
	if t.Peer != "" {
		all = append(all, "peer", t.Peer)
	}
	return append(all, more...)
}

// Failures returns one lasting failure for each task name, in a stable order.
func (m *FailureMonitor) Failures() (all []Failure) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for t, s := range m.failing {
		if s.lasting {
			all = append(all, Failure{Task: t, Since: s.since, Err: s.err, Others: m.lasting[t.Name] - 1})
		}
	}
	slices.SortFunc(all, func(a, b Failure) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Log, b.Log), cmp.Compare(a.Peer, b.Peer))
	})
	return slices.CompactFunc(all, func(a, b Failure) bool { return a.Name == b.Name })
}
