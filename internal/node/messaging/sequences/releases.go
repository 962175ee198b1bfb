package sequences

import (
	"encoding/json"
	"slices"

	"geomq/geo"
	"geomq/geo/control"
)

// Supported is the payload of the control.NodeStarted records of this release. A release that writes none would take a
// sequence number for a sum of offsets, and skip messages.
const Supported control.Payload = `{"sequences":true}`

type nodeID struct {
	region geo.Region
	name   string
}

// start is the last known start of a node.
type start struct {
	offset    geo.Offset // in its region's control log
	supported bool
}

func (reg *Registry) readStart(r control.Record) {
	var features struct {
		Sequences bool `json:"sequences"`
	}
	_ = json.Unmarshal([]byte(r.Payload), &features) // earlier releases write no payload
	reg.mu.Lock()
	defer reg.mu.Unlock()
	id := nodeID{r.Region, r.Node}
	if r.First.Offset >= reg.starts[id].offset {
		reg.starts[id] = start{offset: r.First.Offset, supported: features.Sequences}
	}
}

// Supported implements virtual.Sequences. The record of a node that was replaced stays for ever. A node therefore does
// not count if gossip does not know it, and another node of its region has been upgraded.
func (reg *Registry) Supported() bool {
	var earlier []nodeID
	upgraded := map[geo.Region]bool{}
	reg.mu.Lock()
	for id, start := range reg.starts {
		if start.supported {
			upgraded[id.region] = true
		} else {
			earlier = append(earlier, id)
		}
	}
	reg.mu.Unlock()
	return !slices.ContainsFunc(earlier, func(id nodeID) bool {
		if !slices.Contains(reg.shared.Settings.Current().Sites(), id.region) {
			return false
		}
		return !upgraded[id.region] || reg.node.InGossip(id.region, id.name)
	})
}
