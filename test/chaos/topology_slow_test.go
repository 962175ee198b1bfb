//go:build slow

package chaos

import "geomq/configs"

// A topology is the number of brokers in us-east, and the mode of its log.
type topology struct {
	brokers int
	mode    configs.Mode
}

// topologies are those of the basic mixes. The checker needs a log with one queue, which multi-master does not allow. The last
// topology stands in for it: each log has one copy in the cluster.
var topologies = []topology{{1, configs.ModeSingle}, {3, configs.ModeSync}, {2, configs.ModeAsync}, {3, configs.ModeSingle}}

// basicMixes returns the mixes on the topology that the seed selects. A mix that names its brokers keeps them.
func basicMixes(seed uint64) []mix {
	top := topologies[seed%uint64(len(topologies))]
	if top.brokers == 2 && seed/uint64(len(topologies))%2 == 1 {
		top.mode = configs.ModeSync
	}
	var all []mix
	for _, m := range mixes {
		if m.brokers == nil && top.brokers > 1 {
			m = m.on(top)
		}
		all = append(all, m)
	}
	return all
}

func (m mix) on(top topology) mix {
	configure := m.configure
	m.brokers = map[string]int{"us-east": top.brokers}
	m.proxyAll = true
	m.configure = func(c *configs.Config) {
		if configure != nil {
			configure(c)
		}
		enableSlaveReads(c)
		if c.Region == "us-east" {
			c.Logs[0].Mode = top.mode
		}
	}
	return m
}
