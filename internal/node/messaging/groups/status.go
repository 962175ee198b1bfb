package groups

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
)

// statusTable holds this node's status of the groups on one log. The log's worker updates it, and operations read it. The zero
// value is an empty table.
type statusTable struct {
	mu     sync.Mutex                  // guards the following fields
	groups map[string]groupStatus      // by name; has no zero values
	oldest map[groupPart]oldestMessage // a cache for groupLog.age
}

// groupStatus is the status of one group on one log.
type groupStatus struct {
	leaderReport
	redelivered uint64 // number of processed offsets that were redelivered
	created     bool   // the consumer of the incarnation life is known to exist
	life        uint64
}

// leaderReport is the part of a groupStatus that is valid only while this node leads the log.
type leaderReport struct {
	problem  string // why reconciliation fails
	stuck    string // why the group is blocked
	refused  string // why dead letters were refused
	waitsFor string // the log that an ordered group must finish first
}

// groupPart identifies a group's position in a log. With scope everywhere, each region has its own.
type groupPart struct {
	group string
	part  group.Part
}

// oldestMessage is when the first of a group's messages after an offset was stored.
type oldestMessage struct {
	after geo.Offset
	time  time.Time
}

// put requires t.mu to be held.
func (t *statusTable) put(name string, s groupStatus) {
	if s == (groupStatus{}) {
		delete(t.groups, name)
		return
	}
	if t.groups == nil {
		t.groups = map[string]groupStatus{}
	}
	t.groups[name] = s
}

// setProblem stores a group's reconciliation error for the admin API. An empty text clears it.
func (t *statusTable) setProblem(name, text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.groups[name]
	s.problem = text
	t.put(name, s)
}

// setStuck stores why a group is blocked and which of its dead letters were refused. It reports whether either was set
// before.
func (t *statusTable) setStuck(name, stuck, refused string) (was bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.groups[name]
	was = s.stuck != "" || s.refused != ""
	s.stuck = stuck
	s.refused = refused
	t.put(name, s)
	return was
}

// setWaitsFor stores the log that a group must finish first. An empty string clears it.
func (t *statusTable) setWaitsFor(name, first string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.groups[name]
	s.waitsFor = first
	t.put(name, s)
}

// addRedelivered counts processed offsets that are delivered again.
func (t *statusTable) addRedelivered(name string, offsets uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.groups[name]
	s.redelivered += offsets
	t.put(name, s)
}

// setCreated records that the current incarnation of a group has a consumer.
func (t *statusTable) setCreated(g *group.Definition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.groups[g.Name]
	s.created = true
	s.life = g.Life
	t.put(g.Name, s)
}

// setRemoved records that a group has no consumer.
func (t *statusTable) setRemoved(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.groups[name]
	s.created = false
	s.life = 0
	t.put(name, s)
	maps.DeleteFunc(t.oldest, func(key groupPart, _ oldestMessage) bool { return key.group == name })
}

// forgetGroup drops the status of a group that no longer consumes the log.
func (t *statusTable) forgetGroup(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.groups, name)
	maps.DeleteFunc(t.oldest, func(key groupPart, _ oldestMessage) bool { return key.group == name })
}

// clearReports drops the reports of a node that no longer leads the log and cannot update them.
func (t *statusTable) clearReports() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, s := range t.groups {
		s.leaderReport = leaderReport{}
		t.put(name, s)
	}
}

// isCreated reports whether the incarnation g is known to have a consumer.
func (t *statusTable) isCreated(g *group.Definition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.groups[g.Name]
	return s.created && s.life == g.Life
}

// annotate adds the status of a group to part.
func (t *statusTable) annotate(name string, part *api.GroupPart) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.groups[name]
	part.Problem = s.problem
	part.Again = s.redelivered
	part.WaitsFor = s.waitsFor
	part.Stuck = cmp.Or(part.Stuck, s.stuck, s.refused)
}

func (t *statusTable) stuckGroups() []string {
	return t.texts(func(s groupStatus) string { return s.stuck })
}

func (t *statusTable) refusedLetters() []string {
	return t.texts(func(s groupStatus) string { return s.refused })
}

// texts returns the non-empty values of a field, sorted.
func (t *statusTable) texts(field func(groupStatus) string) (all []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.groups {
		if text := field(s); text != "" {
			all = append(all, text)
		}
	}
	slices.Sort(all)
	return all
}

func (t *statusTable) oldestOf(key groupPart) (oldest oldestMessage, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	oldest, known = t.oldest[key]
	return oldest, known
}

func (t *statusTable) setOldest(key groupPart, oldest oldestMessage) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.oldest == nil {
		t.oldest = map[groupPart]oldestMessage{}
	}
	t.oldest[key] = oldest
}
