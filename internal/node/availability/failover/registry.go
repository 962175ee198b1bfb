package failover

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/states"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
)

// fileName stores the membership changes in the data directory.
const fileName = "regions"

// Registry holds the membership changes that a node knows. They override its configuration file. Each region records
// the changes that it has applied in its control log, so that others can follow the progress, and a region that loses
// its disks can learn them from any other.
type Registry struct {
	file *configs.Config // the configuration at the node's start, without membership changes
	path string

	mu sync.Mutex // guards the fields below
	stored
	// applied holds the change numbers that regions have applied.
	applied map[geo.Region]map[geo.Region]uint64
}

// stored is the content of the file.
type stored struct {
	Known states.Memberships `json:"known"`
	// InForce holds the changes that the node runs with. A removal is missing until the voters have changed.
	InForce states.Memberships `json:"in_force"`
}

// OpenRegistry loads the saved membership changes.
func OpenRegistry(file *configs.Config) (*Registry, error) {
	reg := &Registry{file: file, path: filepath.Join(file.Data, fileName), applied: map[geo.Region]map[geo.Region]uint64{}}
	body, err := checkpoint.Load(reg.path)
	if sys.IsMissingOrCorrupt(err) {
		return reg, nil
	}
	if err == nil {
		err = json.Unmarshal(body, &reg.stored)
	}
	if err != nil {
		return nil, fmt.Errorf("read the membership changes: %w", err)
	}
	return reg, nil
}

// with returns file with the changes applied. A removed region keeps running, closed to producers, until it is stopped.
func with(file *configs.Config, changes states.Memberships) *configs.Config {
	if len(changes) == 0 {
		return file
	}
	regions := changes.Regions(file.Regions)
	if own := file.Region; changes[own].Gone {
		regions = append(regions, own)
	}
	return file.WithRegions(regions, changes.Spares)
}

// With applies the changes in force to a configuration.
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
	reg.stored = next
	return nil
}

// Enforce durably puts changes in force. It reports whether they differ from those in force before.
func (reg *Registry) Enforce(changes states.Memberships) (changed bool, err error) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if sameChanges(changes, reg.InForce) {
		return false, nil
	}
	err = reg.save(stored{reg.Known, changes})
	return err == nil, err
}

func sameChanges(a, b states.Memberships) bool {
	return maps.EqualFunc(a, b, func(p, q states.Membership) bool { return !p.After(q) && !q.After(p) })
}

// WithoutRemovalOf returns the known changes, except for those that remove one of the given regions.
func (reg *Registry) WithoutRemovalOf(regions []geo.Region) states.Memberships {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	changes := maps.Clone(reg.Known)
	for _, region := range regions {
		if !changes[region].Gone {
			continue
		}
		delete(changes, region)
		if earlier, found := reg.InForce[region]; found {
			changes[region] = earlier
		}
	}
	return changes
}

// AllInForce reports whether all known changes are in force.
func (reg *Registry) AllInForce() bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return sameChanges(reg.Known, reg.InForce)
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
}

// Changes returns all known changes.
func (reg *Registry) Changes() states.Memberships {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.Known
}

// File returns the configuration without membership changes.
func (reg *Registry) File() *configs.Config { return reg.file }

// Of returns the last change of a region.
func (reg *Registry) Of(region geo.Region) states.Membership {
	return reg.Changes()[region]
}

// Gone returns the other regions that were removed.
func (reg *Registry) Gone() (gone []geo.Region) {
	known := reg.Changes()
	for _, region := range slices.Sorted(maps.Keys(known)) {
		if known[region].Gone && region != reg.file.Region {
			gone = append(gone, region)
		}
	}
	return gone
}

// Parties returns the voters.
func (reg *Registry) Parties() []geo.Region {
	known := reg.Changes()
	return append(known.Regions(reg.file.Regions), reg.file.Witnesses...)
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
