package geotest

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// shownLines is how many lines of a log a failed test shows, of its beginning and of its end each.
const shownLines = 150

// Log is for nodes in this process. What they say is shown if the test fails.
func Log(t testing.TB) *slog.Logger {
	said := new(lines)
	t.Cleanup(func() {
		said.mu.Lock()
		defer said.mu.Unlock()
		if all := said.all; t.Failed() {
			if len(all) > 2*shownLines {
				all = append(append(all[:shownLines:shownLines], "…\n"), all[len(all)-shownLines:]...)
			}
			t.Logf("the nodes said:\n%s", strings.Join(all, ""))
		}
	})
	return slog.New(slog.NewTextHandler(said, nil))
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
