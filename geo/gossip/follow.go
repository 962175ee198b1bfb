package gossip

import (
	"context"
	"slices"
	"time"
)

// follow does what a change of the view asks for, outside of memberlist's lock:
// it logs, remembers addresses and keeps our life number above older lives of
// ours.
func (m *Members) follow(ctx context.Context) {
	defer m.running.Done()
	known := m.Nodes()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.stirred:
			nodes := m.Nodes()
			m.logChanges(known, nodes)
			known = nodes
			m.ask(ctx)
			m.outbid()
			m.remember()
		}
	}
}

func (m *Members) logChanges(before, after []Node) {
	log := m.cfg.Log
	for _, n := range after {
		i := slices.IndexFunc(before, func(old Node) bool { return old.key() == n.key() })
		switch {
		case i < 0:
			log.Info("node found", "its_region", n.Region, "its_name", n.Name, "nats", n.NATS, "boot", n.Boot)
		case before[i].Boot != n.Boot:
			log.Info("node is back", "its_region", n.Region, "its_name", n.Name, "nats", n.NATS, "boot", n.Boot)
		}
	}
	for _, n := range before {
		if !slices.ContainsFunc(after, func(now Node) bool { return now.key() == n.key() }) {
			log.Info("node gone", "its_region", n.Region, "its_name", n.Name, "boot", n.Boot)
		}
	}
}

// outbid raises our life number above that of lives of ours that are over or have to give
// way, and tells the others.
func (m *Members) outbid() {
	m.mu.Lock()
	number := m.number.Load()
	needed := m.view.outbid(number)
	untold := m.untold
	m.untold = false
	m.mu.Unlock()
	if needed > number || untold {
		m.number.Store(needed)
		// The call waits until the news was passed on. If that takes longer it
		// still will be.
		_ = m.list.UpdateNode(m.cfg.Timing.Gossip)
	}
}

// openPeers reads the peers file.
func (m *Members) openPeers() {
	m.peers = peers{Version: peersVersion}
	if m.cfg.PeersFile == "" {
		return
	}
	read, err := readPeers(m.cfg.PeersFile)
	if err != nil {
		m.cfg.Log.Warn("the remembered peers can't be read; only the configured members to join are known",
			"file", m.cfg.PeersFile, "error", err)
		return
	}
	m.peers = read
}

// remember notes the addresses of the nodes shown, in the file too if any is new
// or the last attempt failed.
func (m *Members) remember() {
	m.mu.Lock()
	shown := m.view.shown()
	m.mu.Unlock()
	m.peersMu.Lock()
	defer m.peersMu.Unlock()
	for _, l := range shown {
		if _, ok := plainAddr(l.addr.String()); ok && m.peers.remember(l.node, l.addr) {
			m.unsaved = true
		}
	}
	m.save()
}

// save writes the peers if need be. m.peersMu is held.
func (m *Members) save() {
	if !m.unsaved || m.cfg.PeersFile == "" {
		return
	}
	if err := m.peers.write(m.cfg.PeersFile); err != nil {
		m.logs.warn("peers file", "the peers can't be remembered for the next start; is the folder there and writable, the disk full?",
			"file", m.cfg.PeersFile, "error", err)
		return
	}
	m.unsaved = false
}

// jitter spreads a pause by a quarter to both sides, so that nodes which started
// together don't call together for ever.
func jitter(pause time.Duration, random float64) time.Duration {
	return time.Duration(float64(pause) * (0.75 + random/2))
}
