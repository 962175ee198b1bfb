package places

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
	"geomq/node/marks"
)

// fileName is where a node keeps which regions were added or taken out by order:
// it has to know that before it reads any log.
const fileName = "regions"

// Register is what a node knows of orders by which regions were added to the deployment or
// taken out. They outweigh its configuration file. Each region writes those that it
// goes by into its control log: so others see how far an order has come, and one whose
// disks are lost learns of it from any of them.
type Register struct {
	file *configs.Config // as the node was given it
	path string

	heard chan struct{} // closed when another party has answered

	mu sync.Mutex // guards what follows
	kept
	next *configs.Config // what Known makes of file
	wait time.Time       // since when next is another one than the node runs by
	held int             // orders that are being carried out here
	// applied is by which orders other regions go.
	applied map[geo.Region]map[geo.Region]uint64
}

// kept is what the file has.
type kept struct {
	Known states.Places `json:"known"`
	// InForce are those that the node runs by. One that dies before its turn has come
	// begins by these again.
	InForce states.Places `json:"in_force"`
}

// Open reads what the node knew when it ended.
func Open(file *configs.Config) (*Register, error) {
	p := &Register{file: file, path: filepath.Join(file.Data, fileName), heard: make(chan struct{}), applied: map[geo.Region]map[geo.Region]uint64{}}
	body, err := marks.Load(p.path)
	if err == nil && body != nil {
		err = json.Unmarshal(body, &p.kept)
	}
	if err != nil {
		return nil, fmt.Errorf("read which regions were added or taken out: %w", err)
	}
	p.next = p.Config(p.Known)
	return p, nil
}

// Config is what the node runs by. One whose region was taken out goes on by itself,
// closed to producers, until it is stopped.
func (p *Register) Config(known states.Places) *configs.Config { return with(p.file, known) }

func with(file *configs.Config, known states.Places) *configs.Config {
	if len(known) == 0 {
		return file
	}
	regions := known.Regions(file.Regions)
	if own := file.Region; known[own].Gone {
		regions = append(regions, own)
	}
	return file.WithRegions(regions, known.Spares)
}

// With is what the node runs by where its file has changed since its start.
func (p *Register) With(file *configs.Config) *configs.Config {
	p.mu.Lock()
	defer p.mu.Unlock()
	return with(file, p.InForce)
}

// Take takes in an order, and keeps it.
func (p *Register) Take(place states.Place) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	known, news := p.Known.With(place)
	if !news {
		return nil
	}
	return p.keep(kept{known, p.InForce})
}

// keep needs the lock.
func (p *Register) keep(next kept) error {
	body, err := json.Marshal(next)
	if err == nil {
		err = marks.Save(p.path, body)
	}
	if err != nil {
		return fmt.Errorf("write down that regions were added or taken out: %w", err)
	}
	p.kept, p.next = next, p.Config(next.Known)
	return nil
}

// Enforce has the next start go by these orders. What has been heard since waits for its
// own turn.
func (p *Register) Enforce(known states.Places) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.keep(kept{p.Known, known})
}

// First are the orders that a node with these regions is to enforce next. Where regions are to be
// taken in it does that first (grows), and takes others out when it can read everybody's votes.
func (p *Register) First(running []geo.Region) (first states.Places, grows bool) {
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

// Begin is what the node runs by from its start on.
func (p *Register) Begin() *configs.Config {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Config(p.InForce)
}

// Hear takes in what another party says of the own region's place, and of all. What can't be
// written down is read in its control log, or said again.
func (p *Register) Hear(own *states.Place, all states.Places) {
	if own != nil && own.Region == p.file.Region {
		_ = p.Take(*own)
	}
	for _, place := range all {
		if place.Region != "" && place.Number > 0 {
			_ = p.Take(place)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.heard:
	default:
		close(p.heard)
	}
}

// Now returns all orders that are known, and what they make of the configuration.
func (p *Register) Now() (states.Places, *configs.Config) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Known, p.next
}

// File is the configuration as the node was given it.
func (p *Register) File() *configs.Config { return p.file }

// Heard is closed when another party has answered.
func (p *Register) Heard() <-chan struct{} { return p.heard }

// Of is the last order about a region.
func (p *Register) Of(region geo.Region) states.Place {
	known, _ := p.Now()
	return known[region]
}

// Gone are the regions that were taken out.
func (p *Register) Gone() (gone []geo.Region) {
	known, _ := p.Now()
	for _, region := range slices.Sorted(maps.Keys(known)) {
		if known[region].Gone && region != p.file.Region {
			gone = append(gone, region)
		}
	}
	return gone
}

// Parties are those who vote.
func (p *Register) Parties() []geo.Region {
	known, _ := p.Now()
	return append(known.Regions(p.file.Regions), p.file.Witnesses...)
}

// Hold keeps the node from beginning anew while an order is being carried out.
func (p *Register) Hold() (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held++
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.held--
	}
}

// Record is what a region writes into its control log. Applied says that the
// region goes by the order.
type Record struct {
	states.Place
	Applied bool `json:"applied,omitempty"`
}

// Control is r as it stands in the control log.
func (r Record) Control() control.Record {
	payload, _ := json.Marshal(r) // names and numbers: can't fail
	text := fmt.Sprintf("%s is part of the deployment", r.Region)
	if r.Gone {
		text = fmt.Sprintf("%s is no part of the deployment any more", r.Region)
	}
	return control.Record{Kind: control.RegionPlace, Key: string(control.RegionPlace) + "/" + string(r.Region), Text: text, Payload: control.Payload(payload)}
}

// Read takes in what a region has written into its control log.
func (p *Register) Read(from geo.Region, r Record) error {
	if err := p.Take(r.Place); err != nil || !r.Applied {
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

// Waits tells for how long the node has waited for its turn to begin anew, from the first
// call on, and whether an order that is being carried out keeps it from that.
func (p *Register) Waits() (waited time.Duration, held bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wait.IsZero() {
		p.wait = time.Now()
	}
	return time.Since(p.wait), p.held > 0
}

// Settled takes note that the node waits for no turn. It tells whether what is known has
// yet to be enforced: an order has changed nothing here then.
func (p *Register) Settled() (late bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wait = time.Time{}
	return !reflect.DeepEqual(p.Known, p.InForce)
}

// GoesBy tells whether a region goes by all orders that are known here. One that was taken out
// itself is not waited for: it goes by none until it is taken in again.
func (p *Register) GoesBy(region geo.Region) bool {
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
