package datadir

import (
	"errors"
	"os"
	"sync"
)

// StaleDirs is a set of directories to remove before the next server starts.
type StaleDirs struct {
	mu   sync.Mutex
	dirs []string
}

// Add adds directories to the set.
func (s *StaleDirs) Add(dirs ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirs = append(s.dirs, dirs...)
}

// Remove deletes the directories. No server may be running. If it is interrupted, the server rebuilds a stream that is
// missing either its files or its Raft log.
func (s *StaleDirs) Remove() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, dir := range s.dirs {
		errs = append(errs, os.RemoveAll(dir))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	s.dirs = nil
	return nil
}
