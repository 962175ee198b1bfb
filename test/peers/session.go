package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// turnTimeout ends a turn in which a system has stopped making progress.
const turnTimeout = 5 * time.Minute

// A session is one run of a comparison. It owns the comparison's processes and files.
type session struct {
	options
	name     string
	bodies   [][]byte // at least options.events
	progress io.Writer
	results  results
	systems  []*system
	cleanups []func()
}

// A system is a column of the table: a product with its settings.
type system struct {
	name string
	role role
	*servers
	// pause is the time after a measurement in which the servers may look idle although they have deferred work.
	pause time.Duration
	// warmUp is the number of rounds that are not recorded.
	warmUp int
}

func (s *system) base() *system { return s }

// run runs a comparison, records the resource use of its systems, and stops them.
func (s *session) run(ctx context.Context, c comparison) (err error) {
	s.dir, err = makeTempDir(s.dir)
	if err != nil {
		return err
	}
	defer os.RemoveAll(s.dir)
	defer func() {
		for _, cleanup := range slices.Backward(s.cleanups) {
			cleanup()
		}
	}()

	if err := c.run(ctx, s); err != nil {
		return err
	}
	for _, system := range s.systems {
		size, err := system.diskSpace()
		if err != nil {
			return err
		}
		s.record(system, diskRow, float64(size)/float64(system.messages))
		s.record(system, memoryRow, float64(system.peakMemory.Load())/(1<<20))
	}
	return nil
}

var (
	diskRow   = row{label: "Disk space per message, bytes"}
	memoryRow = row{label: "Peak memory, MiB"}
)

func (s *session) onClose(cleanup func()) {
	s.cleanups = append(s.cleanups, cleanup)
}

// addSystem adds a column to the table.
func (s *session) addSystem(name string, role role, servers *servers) *system {
	added := &system{name: name, role: role, servers: servers, warmUp: min(s.warmUp, 1)}
	s.systems = append(s.systems, added)
	s.results.addColumn(name, role)
	return added
}

func (s *session) record(system *system, r row, value float64) {
	s.results.add(system.name, r, value)
	fmt.Fprintf(s.progress, "%s: %s: %s: %s\n", s.name, system.name, r.label, formatNumber(value, r.decimals))
}

// alternate gives each system a turn in every round. A different system begins each round, so that none always follows
// the same one.
func alternate[S interface{ base() *system }](ctx context.Context, s *session, systems []S, work func(S, context.Context, turn) error) error {
	for round := 1 - s.warmUp; round <= s.rounds; round++ {
		for i := range systems {
			next := systems[(i+max(round-1, 0))%len(systems)]
			t := turn{session: s, system: next.base(), round: round}
			if round < 1-t.system.warmUp {
				continue
			}
			limited, cancel := context.WithTimeout(ctx, turnTimeout)
			err := work(next, limited, t)
			cancel()
			if err != nil {
				return fmt.Errorf("%s, round %d: %w%s", t.system.name, round, err, t.system.lastOutput())
			}
		}
	}
	return nil
}
