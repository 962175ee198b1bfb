package diskspace

import (
	"fmt"

	"geomq/internal/admin/api"
)

// resource names the disk or the store, and the remedy when it is full.
type resource struct {
	name, remedy string
	isStore      bool
}

// scarcest returns the disk or the store, whichever has the smaller free fraction.
func (m *Monitor) scarcest() (free, total uint64, what resource) {
	u := m.watcher.Usage()
	if onDisk := (Usage{Free: u.Free, Total: u.Total}); u.FreeFraction() < onDisk.FreeFraction() {
		return u.Limit - min(u.Used, u.Limit), u.Limit, resource{
			name:    fmt.Sprintf("the store of node %s, broker.max_store (%s),", m.cfg.Node, m.cfg.MaxStore),
			remedy:  "raise broker.max_store and restart the node, or lower the logs' retention",
			isStore: true,
		}
	}
	return u.Free, u.Total, resource{name: "the disk of node " + m.cfg.Node, remedy: "free some space"}
}

// CheckSecondCopy returns an error if the disk cannot hold a second copy of the stored data.
func (m *Monitor) CheckSecondCopy() error {
	stored, err := m.cfg.Stored()
	if err != nil {
		return nil // an unresponsive broker is a reason to rebuild
	}
	disk, err := m.cfg.Measure(m.cfg.Dir)
	if err != nil {
		return fmt.Errorf("%w: cannot measure the disk of %s: %w", api.ErrRefused, m.cfg.Node, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if keep := disk.Total / 100 * uint64(m.limits.StopReplicas); disk.Total > 1 && disk.Free < stored+keep {
		return fmt.Errorf("%w: the disk of %s has no space for a second copy of its %d MB: drain the region, stop its node, and start it with an empty data directory on another disk", api.ErrRefused, m.cfg.Node, stored>>20)
	}
	return nil
}

// Refusal returns why producers must be rejected, or "".
func (m *Monitor) Refusal() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.disk.State != api.DiskFull {
		return ""
	}
	return fmt.Sprintf("%s is full: producers are refused below %d %% free; %s, and publishing resumes automatically", m.what.name, m.disk.FenceOrigins, m.what.remedy)
}

// LowReason returns why replicas are not written, or "".
func (m *Monitor) LowReason() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.disk.State == "" || m.disk.State == api.DiskOK {
		return ""
	}
	return fmt.Sprintf("%s is below %d %% free: its replicas are not written; %s, and replication resumes automatically", m.what.name, m.disk.StopReplicas, m.what.remedy)
}
