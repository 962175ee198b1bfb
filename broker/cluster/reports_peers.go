package cluster

import "time"

// updatePeers derives the cluster's state from the latest reports. connected is the number of brokers with a route to this one.
func (r *Reports) updatePeers(own *message, connected int) {
	reports := r.latest()
	catchingUp := own.CatchingUp
	for _, m := range reports {
		if m.CatchingUp && time.Since(m.at) < stallTimeout {
			catchingUp = true
		}
	}
	r.batches.Store(len(reports) >= connected)
	r.catchingUp.Store(catchingUp)
}

// AnswerBatches implements jsapi.Peers.
func (r *Reports) AnswerBatches() bool { return r.batches.Load() }

// CatchingUp implements jsapi.Peers.
func (r *Reports) CatchingUp() bool { return r.catchingUp.Load() }

// Leading implements jsapi.Peers.
func (r *Reports) Leading(stream string) bool { return r.ofStream(stream).Recent() }

// NameOf implements jsapi.Peers.
func (r *Reports) NameOf(id string) string {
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
