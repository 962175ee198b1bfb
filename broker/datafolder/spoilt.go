package datafolder

import (
	"errors"
	"os"
	"sync"
)

// StaleDirs is a set of directories to remove before the next server starts.
type Spoilt struct {
	mu      sync.Mutex
	folders []string
}

// Add adds directories to the set.
func (s *Spoilt) Add(folders ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.folders = append(s.folders, folders...)
}

// Remove deletes the directories. No server may be running. If it is interrupted, the server rebuilds a stream that is
// missing either its files or its Raft log.
func (s *Spoilt) Remove() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, folder := range s.folders {
		errs = append(errs, os.RemoveAll(folder))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	s.folders = nil
	return nil
}
