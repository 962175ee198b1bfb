package cluster

import (
	"slices"
	"time"
)

// Outdated returns the running brokers whose release is before 0.5.0, in alphabetical order.
func (r *Reports) Outdated() (names []string) {
	for _, m := range r.latest() {
		if !m.Batches && time.Since(m.at) < stallTimeout {
			names = append(names, m.Broker)
		}
	}
	slices.Sort(names)
	return names
}
