package lifecycle

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/sys"
)

// ControlLog is the local region's control log.
type ControlLog interface {
	// PutReliable writes r unless permit rejects it, given the current record of its key.
	PutReliable(r control.Record, permit func(last control.Record, at geo.Offset) bool) (done <-chan struct{})
}

// Membership knows which other regions were removed.
type Membership interface{ Gone() []geo.Region }

// DefinitionCopier copies the definitions issued in removed regions to the local control log. The control log of a
// removed region is no longer replicated, so a new region or disk would never see them.
//
// It needs no state on disk: the local replica of that log is kept, and is read again at every start.
type DefinitionCopier struct {
	Region  geo.Region
	Node    string
	Log     ControlLog
	Members Membership
	// Features are the node's. Only records of a Definer are copied.
	Features []Feature

	mu       sync.Mutex
	uncopied map[geo.Region]map[string]definition // keyed by key; guarded by mu
}

type definition struct {
	record control.Record
	owner  Definer
}

// Observe takes the next record of a region's control log.
func (c *DefinitionCopier) Observe(from geo.Region, r control.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range c.Features {
		owner, ok := f.(Definer)
		if !ok || owner.RecordKind() != r.Kind {
			continue
		}
		if c.uncopied == nil {
			c.uncopied = map[geo.Region]map[string]definition{}
		}
		if c.uncopied[from] == nil {
			c.uncopied[from] = map[string]definition{}
		}
		c.uncopied[from][r.Key] = definition{r, owner}
	}
}

// Forget drops the expired records, which then need no copy.
func (c *DefinitionCopier) Forget(expired func(control.Record) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, all := range c.uncopied {
		maps.DeleteFunc(all, func(_ string, d definition) bool { return expired(d.record) })
	}
}

// Run copies definitions until ctx is cancelled. Every node runs it, and the first of a region writes the copy.
func (c *DefinitionCopier) Run(ctx context.Context) {
	for sys.Tick(ctx, pollInterval/2) {
		for _, region := range c.Members.Gone() {
			for _, d := range c.take(region) {
				r := d.record
				r.Region = c.Region
				r.Node = c.Node
				r.At = time.Now().UTC()
				r.Text = fmt.Sprintf("copied from the removed region %s: %s", region, r.Text)
				c.Log.PutReliable(r, func(last control.Record, _ geo.Offset) bool { return last.Key == "" || d.owner.Supersedes(r, last) })
			}
		}
	}
}

func (c *DefinitionCopier) take(region geo.Region) map[string]definition {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.uncopied[region]
	delete(c.uncopied, region)
	return all
}
