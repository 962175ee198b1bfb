package gate

import (
	"maps"
	"sync"
)

// Consumer identifies a consumer of a stream.
type Consumer struct{ Stream, Name string }

// Admissions records which consumers of groups may deliver. The zero value holds none back, and it is safe for concurrent use.
type Admissions struct {
	mu       sync.RWMutex      // guards the fields below
	groups   map[string]bool   // consumer names that need admission
	admitted map[Consumer]bool // only for names in groups
}

// Add adds groups whose consumers must wait for admission.
func (a *Admissions) Add(groups []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.groups == nil {
		a.groups = map[string]bool{}
		a.admitted = map[Consumer]bool{}
	}
	for _, name := range groups {
		a.groups[name] = true
	}
}

// Remove undoes Add.
func (a *Admissions) Remove(groups []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range groups {
		delete(a.groups, name)
	}
	maps.DeleteFunc(a.admitted, func(c Consumer, _ bool) bool { return !a.groups[c.Name] })
}

// Admit lets a consumer deliver.
func (a *Admissions) Admit(c Consumer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.groups[c.Name] {
		a.admitted[c] = true
	}
}

// Shut undoes Admit.
func (a *Admissions) Shut(c Consumer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.admitted, c)
}

// Holds reports whether a consumer must not deliver.
func (a *Admissions) Holds(c Consumer) bool {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.groups[c.Name] && !a.admitted[c]
}
