package view

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestPositionDoesNotApplyToAnotherHistory(t *testing.T) {
	const shared, merged = 600, 1000
	for _, c := range []struct {
		name      string
		end       int           // of the log after its replacement
		age       time.Duration // of its entries after the shared ones, compared with the merged ones; 0 if they are the same
		duplicate bool          // the view has skipped the log's last entry
	}{
		{name: "the same history", end: merged + 1},
		{name: "the same history, after a duplicate", end: merged + 1, duplicate: true},
		{name: "a longer history", end: merged + 1, age: -time.Minute},
		{name: "a longer history, after a duplicate", end: merged + 1, age: -time.Minute, duplicate: true},
		{name: "a shorter and earlier history", end: shared + 1, age: time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			logs := memories{east: newMemory(), west: newMemory(), all: newMemory()}
			notes, began := filepath.Join(t.TempDir(), "notes"), time.Now()
			grow := func(through int, age time.Duration) {
				for n := len(logs[east].entries) + 1; n <= through; n++ {
					logs[east].store(fmt.Sprint("east-", n, age), began.Add(-age))
				}
				time.Sleep(time.Minute)
			}
			stop := logs.build(t, notes)
			if c.duplicate {
				logs[west].store(fmt.Sprint("east-", merged, time.Duration(0)), began)
				synctest.Wait()
			}
			grow(merged, 0)
			for n := range 1000 {
				logs[west].store(fmt.Sprint("west-", n), time.Now())
			}
			time.Sleep(time.Minute)
			stop()

			var problem struct {
				sync.Mutex
				text string
			}
			b := logs.builder(notes, func(text string) {
				problem.Lock()
				defer problem.Unlock()
				problem.text = text
			})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			before := len(logs[all].entries)
			logs[east].entries = logs[east].entries[:shared]
			go b.Run(ctx)
			time.Sleep(time.Minute)
			grow(c.end, c.age)
			logs[west].store("last", time.Now())
			time.Sleep(time.Minute)

			conflicts, want := c.age != 0, 2
			if conflicts {
				want = 1
			}
			problem.Lock()
			if added, _ := logs[all].from(1); len(added)-before != want || strings.Contains(problem.text, "rebuild the view") != conflicts {
				t.Errorf("%s: %d entries were added, want %d; the problem is %q", c.name, len(added)-before, want, problem.text)
			}
			problem.Unlock()
			cancel()
			synctest.Wait()
		})
	}
}
