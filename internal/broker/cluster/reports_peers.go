package cluster

import "time"

// Peers implements jsapi.Peers.
type Peers struct{ Reports *Reports }

// update derives the cluster's state from the latest reports. connected is the number of brokers with a route to this one.
func (p Peers) update(own *message, connected int) {
	answering := 0
	outdated := false
	catchingUp := own.CatchingUp
	for _, m := range p.Reports.latest() {
		if m.Batches {
			answering++
		}
		if time.Since(m.at) < stallTimeout {
			outdated = outdated || !m.Batches
			catchingUp = catchingUp || m.CatchingUp
		}
	}
	p.Reports.batches.Store(answering >= connected && !outdated)
	p.Reports.catchingUp.Store(catchingUp)
}

// AnswerBatches implements jsapi.Peers.
func (p Peers) AnswerBatches() bool { return p.Reports.batches.Load() }

// CatchingUp implements jsapi.Peers.
func (p Peers) CatchingUp() bool { return p.Reports.catchingUp.Load() }

// Leading implements jsapi.Peers.
func (p Peers) Leading(stream string) bool { return p.Reports.ofStream(stream).Recent() }

// NameOf implements jsapi.Peers.
func (p Peers) NameOf(id string) string {
	r := p.Reports
	if id == r.id {
		return r.name
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, m := range r.last {
		if m.id == id {
			return name
		}
	}
	return ""
}
