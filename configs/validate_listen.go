package configs

// listeners returns the node's listeners in file order.
func (l Listen) listeners() []listener {
	all := []listener{
		{"listen.nats", l.NATS},
		{"listen.cluster", l.Cluster},
		{"listen.gossip", l.Gossip},
		{"listen.admin", l.Admin},
	}
	for _, optional := range []listener{{"listen.gateway", l.Gateway}, {"listen.leaf", l.Leaf}, {listenRocketMQ, l.RocketMQ}, {"listen.monitor", l.Monitor}} {
		if optional.text != "" {
			all = append(all, optional)
		}
	}
	return all
}

type listener struct{ path, text string }

// validate checks the listeners. open allows non-loopback addresses.
func (l Listen) validate(ps *Problems, open bool) {
	taken := map[string]address{}
	for _, at := range l.listeners() {
		a, err := parseAddress(at.text)
		if err != nil {
			ps.add(at.path, "%v", err)
			continue
		}
		if !a.loopback() && !open && at.path != listenRocketMQ { // validateRocketMQ requires access keys instead
			ps.add(at.path, "%s can be reached from other machines, and anyone may connect; "+
				"set tls.cert with tls.verify true and tls.optional false, or set insecure: true inside a private network or VPN", quote(at.text))
		}
		for _, before := range l.listeners() {
			if b, ok := taken[before.path]; ok && a.conflicts(b) {
				ps.add(at.path, "%s is already taken by %s (%s); use another port", quote(at.text), before.path, quote(before.text))
				break
			}
		}
		taken[at.path] = a
	}
}

func (t *TLS) validate(ps *Problems) {
	if (t.Cert == "") != (t.Key == "") {
		ps.add("tls.cert", "must be set together with tls.key; give both or neither")
	}
	if t.On() != (t.CA != "") {
		ps.add("tls.ca", "must be set together with tls.cert, because nodes verify each other's certificates with it; give both or neither")
	}
	if t.Optional && !t.On() {
		ps.add("tls.optional", "needs tls.cert: without it the node does not use TLS at all")
	}
}

// onLoopback reports whether all listeners are on loopback. Malformed ones are reported separately and ignored here.
func (l Listen) onLoopback() bool {
	for _, at := range l.listeners() {
		if a, err := parseAddress(at.text); err == nil && !a.loopback() {
			return false
		}
	}
	return true
}

func (a Advertise) validate(ps *Problems, l Listen) {
	checkAdvertised(ps, listener{"advertise.nats", a.NATS}, listener{"listen.nats", l.NATS})
	checkAdvertised(ps, listener{"advertise.gossip", a.Gossip}, listener{"listen.gossip", l.Gossip})
	checkAdvertised(ps, listener{"advertise.admin", a.Admin}, listener{"listen.admin", l.Admin})
	a.validateLeaf(ps, l)
}

// validateLeaf checks the leaf node listener, whose port must be stable across restarts.
func (a Advertise) validateLeaf(ps *Problems, l Listen) {
	if l.Leaf == "" {
		if a.Leaf != "" {
			ps.add("advertise.leaf", "has no effect without listen.leaf; add that, or remove this")
		}
		return
	}
	if at, err := parseAddress(l.Leaf); err == nil && at.port == 0 {
		ps.add("listen.leaf", "%s: leaf nodes can't find a port that changes with each start; write one, e.g. 7422", quote(l.Leaf))
		return
	}
	checkAdvertised(ps, listener{"advertise.leaf", a.Leaf}, listener{"listen.leaf", l.Leaf})
}

func checkAdvertised(ps *Problems, advertised, listened listener) {
	if advertised.text != "" {
		checkDialled(ps, advertised.path, advertised.text)
		return
	}
	if a, err := parseAddress(listened.text); err == nil && a.unspecified() {
		ps.add(advertised.path, "is required, because %s is on all addresses (%s); write the host:port that others dial",
			listened.path, quote(listened.text))
	}
}

// checkDialled validates an address that must be dialable.
func checkDialled(ps *Problems, path, text string) {
	a, err := parseAddress(text)
	switch {
	case err != nil:
		ps.add(path, "%v", err)
	case a.port == 0:
		ps.add(path, "%s: port 0 can't be dialled; write the port", quote(text))
	case a.unspecified():
		ps.add(path, "%s is a wildcard address and can't be dialled; write a specific one", quote(text))
	}
}

func (g *Gossip) validate(ps *Problems, l Listen) {
	for i, member := range g.Join {
		checkDialled(ps, index("gossip.join", i), member)
	}
	if g.Key != "" && g.KeyFile != "" {
		ps.add("gossip.key_file", "cannot be combined with gossip.key; keep one of them")
	}
	if g.Key == "" && g.KeyFile == "" && !l.onLoopback() {
		ps.add("gossip.key", "is required, because the node listens beyond loopback; "+
			"generate one with: head -c 32 /dev/urandom | base64 (or name a gossip.key_file)")
	}
	if _, err := g.Key.Bytes(); err != nil {
		ps.add("gossip.key", "%v", err)
	}
	for i, key := range g.OtherKeys {
		if _, err := key.Bytes(); err != nil {
			ps.add(index("gossip.other_keys", i), "%v", err)
		}
	}
	if len(g.OtherKeys) > 0 && g.Key == "" && g.KeyFile == "" {
		ps.add("gossip.other_keys", "require a gossip.key; give one, or remove them")
	}
}
