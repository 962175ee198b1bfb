package configs

import (
	"maps"
	"net/netip"
	"slices"
)

const (
	listenRocketMQ = "listen.rocketmq"
	// maxNetworks and maxAccessKeys bound the pairwise comparisons.
	maxNetworks, maxAccessKeys = 1000, 1000
)

// validateRocketMQ checks the RocketMQ listener. Networks and access keys are allowed without it, so that all nodes can
// share them.
func (c *Config) validateRocketMQ(ps *Problems) {
	c.validateNetworks(ps)
	c.validateAccessKeys(ps)
	switch {
	case c.Listen.RocketMQ == "":
		if c.Advertise.RocketMQ != "" {
			ps.add("advertise.rocketmq", "has no effect without listen.rocketmq; add that, or remove this")
		}
		return
	case c.Role == RoleWitness:
		ps.add(listenRocketMQ, "a witness serves no clients; remove it, or set role: region")
		return
	}
	checkAdvertised(ps, listener{"advertise.rocketmq", c.Advertise.RocketMQ}, listener{listenRocketMQ, c.Listen.RocketMQ})
	if a, err := parseAddress(c.Listen.RocketMQ); err != nil || a.loopback() || c.Insecure {
		return
	}
	const otherwise = "or set insecure: true inside a private network or VPN"
	if !c.TLS.On() || c.TLS.Optional {
		ps.add(listenRocketMQ, "%s can be reached from other machines without TLS; set tls.cert with tls.optional false, %s", quote(c.Listen.RocketMQ), otherwise)
	}
	if len(c.RocketMQ.AccessKeys) == 0 {
		ps.add("rocketmq.access_keys", "is required, because listen.rocketmq (%s) can be reached from other machines; add a key, %s", quote(c.Listen.RocketMQ), otherwise)
	}
}

func (c *Config) validateNetworks(ps *Problems) {
	var seen []netip.Prefix
	var paths []string // of seen
	for _, r := range slices.Sorted(maps.Keys(c.RocketMQ.Networks)) {
		path, networks := join("rocketmq.networks", keyText(string(r))), c.RocketMQ.Networks[r]
		if !slices.Contains(c.Regions, r) {
			ps.add(path, "%s is not one of the deployment's regions (%s)", quote(string(r)), list(c.Regions))
		}
		if len(seen)+len(networks) > maxNetworks {
			ps.add("rocketmq.networks", "lists more than %d networks; combine adjacent ones", maxNetworks)
			return
		}
		for i, p := range networks {
			at := index(path, i)
			switch other := slices.IndexFunc(seen, p.Overlaps); {
			case !p.IsValid():
				ps.add(at, "is not a network; write e.g. 10.1.0.0/16")
			case p.Addr().Is4In6():
				ps.add(at, "%v is an IPv4-mapped network; write it as IPv4, e.g. 10.1.0.0/16", p)
			case other >= 0:
				ps.add(at, "%v overlaps %s (%v); a client has only one home region", p, paths[other], seen[other])
			}
			seen, paths = append(seen, p), append(paths, at)
		}
	}
}

func (c *Config) validateAccessKeys(ps *Problems) {
	keys := c.RocketMQ.AccessKeys
	if len(keys) > maxAccessKeys {
		ps.add("rocketmq.access_keys", "lists %d keys, the limit is %d", len(keys), maxAccessKeys)
		return
	}
	for i, k := range keys {
		at := index("rocketmq.access_keys", i)
		switch {
		case k.Key == "":
			ps.add(at+".key", "is required; write the access key that the client sends")
		case slices.ContainsFunc(keys[:i], func(other AccessKey) bool { return other.Key == k.Key }):
			ps.add(at+".key", "%s is a duplicate; keep one", quote(k.Key))
		}
		switch {
		case k.Secret == "" && k.SecretFile == "":
			ps.add(at+".secret", "is required; generate one with: head -c 24 /dev/urandom | base64 (or name a secret_file)")
		case k.Secret != "" && k.SecretFile != "":
			ps.add(at+".secret_file", "cannot be combined with secret; keep one of them")
		}
		switch {
		case k.User == "" && c.UsersFile != "":
			ps.add(at+".user", "is required with a users_file; name the user whose rights the key has")
		case k.User != "" && c.UsersFile == "":
			ps.add(at+".user", "has no effect without a users_file; add that, or remove this")
		}
	}
}
