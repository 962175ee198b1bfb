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
	wait time.Time       // since when next differs from the running configuration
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
func (p *Registry) Config(known states.Memberships) *configs.Config { return with(p.file, known) }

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
func (p *Registry) With(file *configs.Config) *configs.Config {
	p.mu.Lock()
	defer p.mu.Unlock()
	return with(file, p.InForce)
}

// Add durably stores a change.
func (p *Registry) Add(place states.Membership) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	known, changed := p.Known.With(place)
	if !changed {
		return nil
	}
	return p.save(stored{known, p.InForce})
}

// save requires mu to be held.
func (p *Registry) save(next stored) error {
	body, err := json.Marshal(next)
	if err == nil {
		err = checkpoint.Save(p.path, body)
	}
	if err != nil {
		return fmt.Errorf("save the membership changes: %w", err)
	}
	p.stored, p.next = next, p.Config(next.Known)
	return nil
}

// Enforce makes these changes take effect at the next start. Newer ones need another restart.
func (p *Registry) Enforce(known states.Memberships) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.save(stored{p.Known, known})
}

// First returns the changes that a node with the running regions must enforce next. Additions come first (grows), so
// that it can read all votes before it removes regions.
func (p *Registry) First(running []geo.Region) (first states.Memberships, grows bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.ContainsFunc(p.next.Regions, func(r geo.Region) bool { return !slices.Contains(running, r) }) {
		return p.Known, false
	}
	first = maps.Clone(p.Known)
	for _, region := range running {
		if first[region].Gone {
			delete(first, region)
			if old, ordered := p.InForce[region]; ordered {
				first[region] = old
			}
		}
	}
	return first, true
}

// Begin returns the configuration with which the node starts.
func (p *Registry) Begin() *configs.Config {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Config(p.InForce)
}

// Merge stores the changes that another party reports, about the local region and about all. A change that cannot be
// saved is received again later.
func (p *Registry) Merge(own *states.Membership, all states.Memberships) {
	if own != nil && own.Region == p.file.Region {
		_ = p.Add(*own)
	}
	for _, place := range all {
		if place.Region != "" && place.Number > 0 {
			_ = p.Add(place)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.contacted:
	default:
		close(p.contacted)
	}
}

// Now returns all known changes and the resulting configuration.
func (p *Registry) Now() (states.Memberships, *configs.Config) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Known, p.next
}

// File returns the configuration without membership changes.
func (p *Registry) File() *configs.Config { return p.file }

// Contacted returns a channel that is closed when another party has replied.
func (p *Registry) Contacted() <-chan struct{} { return p.contacted }

// Of returns the last change of a region.
func (p *Registry) Of(region geo.Region) states.Membership {
	known, _ := p.Now()
	return known[region]
}

// Gone returns the other regions that were removed.
func (p *Registry) Gone() (gone []geo.Region) {
	known, _ := p.Now()
	for _, region := range slices.Sorted(maps.Keys(known)) {
		if known[region].Gone && region != p.file.Region {
			gone = append(gone, region)
		}
	}
	return gone
}

// Parties returns the voters.
func (p *Registry) Parties() []geo.Region {
	known, _ := p.Now()
	return append(known.Regions(p.file.Regions), p.file.Witnesses...)
}

// Hold prevents a restart until release is called.
func (p *Registry) Hold() (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held++
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.held--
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
	return control.Record{Kind: control.RegionPlace, Key: string(control.RegionPlace) + "/" + string(r.Region), Text: text, Payload: control.Payload(payload)}
}

// Read processes a record from a region's control log.
func (p *Registry) Read(from geo.Region, r MembershipRecord) error {
	if err := p.Add(r.Membership); err != nil || !r.Applied {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.applied[from] == nil {
		p.applied[from] = map[geo.Region]uint64{}
	}
	p.applied[from][r.Region] = r.Number
	return nil
}

// Waits returns the time since its first call, for which the node has waited to restart, and whether an operation
// prevents the restart.
func (p *Registry) Waits() (waited time.Duration, held bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wait.IsZero() {
		p.wait = time.Now()
	}
	return time.Since(p.wait), p.held > 0
}

// Settled records that no restart is pending. It reports whether known changes are not yet enforced, which happens if
// they do not affect this node.
func (p *Registry) Settled() (late bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wait = time.Time{}
	return !reflect.DeepEqual(p.Known, p.InForce)
}

// HasApplied reports whether a region has applied all known changes. It is true for a removed region, which applies
// none until it is added again.
func (p *Registry) HasApplied(region geo.Region) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Known[region].Gone {
		return true
	}
	for _, place := range p.Known {
		if place.Region != region && p.applied[region][place.Region] < place.Number {
			return false
		}
	}
	return true
}
