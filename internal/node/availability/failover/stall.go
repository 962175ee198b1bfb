package failover

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"geomq/geo"
	"geomq/geo/control"
)

// stallRecorder records an event when a node of another region begins to report a stalled disk. That node cannot write
// the event itself until its disk recovers.
type stallRecorder struct {
	ctrl    *Controller
	stalled sync.Map // names of the nodes whose last message reported a stall
}

// observe processes a message from another region.
func (r *stallRecorder) observe(m Message) {
	if m.Stall == "" {
		r.stalled.Delete(m.Node)
		return
	}
	_, known := r.stalled.LoadOrStore(m.Node, true)
	if known || r.recorderFor(m.Region) != r.ctrl.Config.Region {
		return
	}
	go func() { // leads may query the broker
		ctx, cancel := context.WithTimeout(context.Background(), sendTimeout)
		defer cancel()
		if r.ctrl.leads(ctx) {
			r.ctrl.Events.Record(control.Record{
				Kind: control.DiskState, Key: string(control.DiskState) + "/" + m.Node,
				Text: fmt.Sprintf("%s reports that %s", m.Region, m.Stall),
			})
		}
	}()
}

// recorderFor returns the region or witness that records events on behalf of region: the first other one that is available.
func (r *stallRecorder) recorderFor(region geo.Region) geo.Region {
	silent := r.ctrl.Silent()
	for _, site := range r.ctrl.sites() {
		if site != region && !slices.Contains(silent, site) {
			return site
		}
	}
	return ""
}
