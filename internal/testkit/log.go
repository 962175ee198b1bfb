package testkit

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// shownLines is the number of first and of last log lines that a failed test prints.
const shownLines = 150

// Log returns a logger for in-process nodes. Its output is printed if the test fails. A line with the attribute
// missed_event fails the test: a periodic sweep has found work that an event should have started.
func Log(t testing.TB) *slog.Logger {
	output := new(lines)
	t.Cleanup(func() {
		output.mu.Lock()
		defer output.mu.Unlock()
		for _, line := range output.all {
			if strings.Contains(line, " missed_event=true") {
				t.Error(line)
			}
		}
		if all := output.all; t.Failed() {
			if len(all) > 2*shownLines {
				all = append(append(all[:shownLines:shownLines], "…\n"), all[len(all)-shownLines:]...)
			}
			t.Logf("node logs:\n%s", strings.Join(all, ""))
		}
	})
	return slog.New(slog.NewTextHandler(output, nil))
}

type lines struct {
	mu  sync.Mutex
	all []string
}

func (l *lines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, string(line))
	return len(line), nil
}
