package jsapi

import "sync"

// Locks is a set of mutexes by name, so that many streams or consumers can be changed at once. The zero value is ready to use.
type Locks struct {
	mu    sync.Mutex
	inUse map[string]*namedLock
}

type namedLock struct {
	sync.Mutex
	users int // holders and waiters; guarded by Locks.mu
}

// Lock locks a name and returns the function that unlocks it.
func (l *Locks) Lock(name string) (unlock func()) {
	lock := l.use(name, 1)
	lock.Lock()
	return func() {
		lock.Unlock()
		l.use(name, -1)
	}
}

func (l *Locks) use(name string, delta int) *namedLock {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inUse == nil {
		l.inUse = map[string]*namedLock{}
	}
	lock := l.inUse[name]
	if lock == nil {
		lock = new(namedLock)
		l.inUse[name] = lock
	}
	lock.users += delta
	if lock.users == 0 {
		delete(l.inUse, name)
	}
	return lock
}
