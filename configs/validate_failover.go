package configs

import (
	"slices"
	"time"

	"geomq/geo"
)

const (
	maxWitnesses = 5
	// A brief pause of a region or its network must not trigger a failover.
	minDownAfter, maxDownAfter         = 2 * time.Second, time.Hour
	minFailbackAfter, maxFailbackAfter = time.Second, day
)

func (f *Failover) validate(ps *Problems) {
	checkEnum(ps, "failover.takeover", f.Takeover, TakeoverAuto, TakeoverManual)
	checkEnum(ps, "failover.on_silence", f.OnSilence, SilenceWait, SilenceTakeover)
	checkEnum(ps, "failover.failback", f.Failback, FailbackAuto, FailbackManual)
	checkRange(ps, "failover.down_after", Duration(f.DownAfter), Duration(minDownAfter), Duration(maxDownAfter))
	checkRange(ps, "failover.home_after", Duration(f.HomeAfter), Duration(minFailbackAfter), Duration(maxFailbackAfter))
}

// validateWitnesses checks the witnesses, and that the node is one of them if and only if it has that role.
func (c *Config) validateWitnesses(ps *Problems) {
	checkEnum(ps, "role", c.Role, RoleRegion, RoleWitness)
	if len(c.Witnesses) > maxWitnesses {
		ps.add("witnesses", "lists %d witnesses, the limit is %d", len(c.Witnesses), maxWitnesses)
		return
	}
	for i, w := range c.Witnesses {
		at := index("witnesses", i)
		if bad := badName(string(w), geo.ParseRegion); bad != "" && w != c.Region {
			ps.add(at, "%s", bad)
		}
		switch {
		case slices.Contains(c.Regions, w):
			ps.add(at, "%s is a region, which votes anyway; remove it from one of the two lists", quote(string(w)))
		case slices.Contains(c.Witnesses[:i], w):
			ps.add(at, "%s is a duplicate; keep one", quote(string(w)))
		}
	}
	if c.Role != RoleWitness {
		return
	}
	if c.Region != "" && !slices.Contains(c.Witnesses, c.Region) {
		ps.add("witnesses", "does not include this node's own site %s; add it, here and on every other node", quote(string(c.Region)))
	}
	if len(c.Regions) == 0 {
		ps.add("regions", "is required; a witness votes for the regions named here")
	}
	if len(c.Logs) > 0 {
		ps.add("logs", "a witness holds no logs; remove them, or set role: region")
	}
}
