package failover

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/states"
	"geomq/internal/checkpoint"
)

// fileName stores the membership changes in the data directory.
const fileName = "regions"

// Registry holds the membership changes that a node knows. They override its configuration file. Each region records
// the changes that it has applied in its control log, so that others can follow the progress, and a region that loses
// its disks can learn them from any other.
type Registry struct {
	file *configs.Config // the configuration without membership changes
	path string

	contacted chan struct{} // closed when another party has replied

	mu sync.Mutex // guards the fields below
	stored
	next *configs.Config // file with Known applied
	wait time.Time       // when next began to differ from the running configuration
	held int             // operations in progress on this node
	// applied holds the change numbers that other regions have applied.
	applied map[geo.Region]map[geo.Region]uint64
}

// stored is the content of the file.
type stored struct {
	Known states.Memberships `json:"known"`
	// InForce holds the changes that the node runs with, also after a crash before its turn to restart.
	InForce states.Memberships `json:"in_force"`
}

// OpenRegistry loads the saved membership changes.
func OpenRegistry(file *configs.Config) (*Registry, error) {
	p := &Registry{file: file, path: filepath.Join(file.Data, fileName), contacted: make(chan struct{}), applied: map[geo.Region]map[geo.Region]uint64{}}
	body, err := checkpoint.Load(p.path)
	if err == nil && body != nil {
		err = json.Unmarshal(body, &p.stored)
	}
	if err != nil {
		return nil, fmt.Errorf("read the membership changes: %w", err)
	}
	p.next = p.Config(p.Known)
	return p, nil
}

// Config returns the configuration with the changes applied. A removed region keeps running, closed to producers, until
// it is stopped.
func (reg *Registry) Config(known states.Memberships) *configs.Config { return with(reg.file, known) }

func with(file *configs.Config, known states.Memberships) *configs.Config {
	if len(known) == 0 {
		return file
	}
	regions := known.Regions(file.Regions)
	if own := file.Region; known[own].Gone {
		regions = append(regions, own)
	}
	return file.WithRegions(regions, known.Spares)
}

// With applies the changes in force to a reloaded configuration.
func (reg *Registry) With(file *configs.Config) *configs.Config {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return with(file, reg.InForce)
}

// Add durably stores a change.
func (reg *Registry) Add(membership states.Membership) error {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	known, changed := reg.Known.With(membership)
	if !changed {
		return nil
	}
	return reg.save(stored{known, reg.InForce})
}

// save requires mu to be held.
func (reg *Registry) save(next stored) error {
	body, err := json.Marshal(next)
	if err == nil {
		err = checkpoint.Save(reg.path, body)
	}
	if err != nil {
		return fmt.Errorf("save the membership changes: %w", err)
	}
	reg.stored, reg.next = next, reg.Config(next.Known)
	return nil
}

// Enforce makes these changes take effect at the next start. Newer ones need another restart.
func (reg *Registry) Enforce(known states.Memberships) error {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.save(stored{reg.Known, known})
}

// First returns the changes that a node with the running regions must enforce next. Additions come first (grows), so
// that it can read all votes before it removes regions.
func (reg *Registry) First(running []geo.Region) (first states.Memberships, grows bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if !slices.ContainsFunc(reg.next.Regions, func(r geo.Region) bool { return !slices.Contains(running, r) }) {
		return reg.Known, false
	}
	first = maps.Clone(reg.Known)
	for _, region := range running {
		if first[region].Gone {
			delete(first, region)
			if old, ordered := reg.InForce[region]; ordered {
				first[region] = old
			}
		}
	}
	return first, true
}

// StartupConfig returns the configuration with which the node starts.
func (reg *Registry) StartupConfig() *configs.Config {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.Config(reg.InForce)
}

// Enforced returns the number of changes in force.
func (reg *Registry) Enforced() uint64 {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.InForce.Count()
}

// Merge stores the changes that another party reports, about the local region and about all. A change that cannot be
// saved is received again later.
func (reg *Registry) Merge(own *states.Membership, all states.Memberships) {
	if own != nil && own.Region == reg.file.Region {
		_ = reg.Add(*own)
	}
	for _, membership := range all {
		if membership.Region != "" && membership.Number > 0 {
			_ = reg.Add(membership)
		}
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	select {
	case <-reg.contacted:
	default:
		close(reg.contacted)
	}
}

// Now returns all known changes and the resulting configuration.
func (reg *Registry) Now() (states.Memberships, *configs.Config) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.Known, reg.next
}

// File returns the configuration without membership changes.
func (reg *Registry) File() *configs.Config { return reg.file }

// Contacted returns a channel that is closed when another party has replied.
func (reg *Registry) Contacted() <-chan struct{} { return reg.contacted }

// Of returns the last change of a region.
func (reg *Registry) Of(region geo.Region) states.Membership {
	known, _ := reg.Now()
	return known[region]
}

// Gone returns the other regions that were removed.
func (reg *Registry) Gone() (gone []geo.Region) {
	known, _ := reg.Now()
	for _, region := range slices.Sorted(maps.Keys(known)) {
		if known[region].Gone && region != reg.file.Region {
			gone = append(gone, region)
		}
	}
	return gone
}

// Parties returns the voters.
func (reg *Registry) Parties() []geo.Region {
	known, _ := reg.Now()
	return append(known.Regions(reg.file.Regions), reg.file.Witnesses...)
}

// Hold prevents a restart until release is called.
func (reg *Registry) Hold() (release func()) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.held++
	return func() {
		reg.mu.Lock()
		defer reg.mu.Unlock()
		reg.held--
	}
}

// MembershipRecord is a membership change in a control log. Applied reports that the log's region has applied it.
type MembershipRecord struct {
	states.Membership
	Applied bool `json:"applied,omitempty"`
}

// Control returns r as a control log record.
func (r MembershipRecord) Control() control.Record {
	payload, _ := json.Marshal(r) // cannot fail
	text := fmt.Sprintf("%s is part of the deployment", r.Region)
	if r.Gone {
		text = fmt.Sprintf("%s is no longer part of the deployment", r.Region)
	}
	return control.Record{Kind: control.RegionMembership, Key: string(control.RegionMembership) + "/" + string(r.Region), Text: text, Payload: control.Payload(payload)}
}

// Read processes a record from a region's control log.
func (reg *Registry) Read(from geo.Region, r MembershipRecord) error {
	if err := reg.Add(r.Membership); err != nil || !r.Applied {
		return err
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.applied[from] == nil {
		reg.applied[from] = map[geo.Region]uint64{}
	}
	reg.applied[from][r.Region] = r.Number
	return nil
}

// RestartWait returns the time since its first call, for which the node has waited to restart, and whether an operation
// prevents the restart.
func (reg *Registry) RestartWait() (waited time.Duration, held bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.wait.IsZero() {
		reg.wait = time.Now()
	}
	return time.Since(reg.wait), reg.held > 0
}

// Settled records that no restart is pending. It reports whether known changes are not yet enforced, which happens if
// they do not affect this node.
func (reg *Registry) Settled() (late bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.wait = time.Time{}
	return !reflect.DeepEqual(reg.Known, reg.InForce)
}

// HasApplied reports whether a region has applied all known changes. It is true for a removed region, which applies
// none until it is added again.
func (reg *Registry) HasApplied(region geo.Region) bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.Known[region].Gone {
		return true
	}
	for _, membership := range reg.Known {
		if membership.Region != region && reg.applied[region][membership.Region] < membership.Number {
			return false
		}
	}
	return true
}
