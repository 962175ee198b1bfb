package layout

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
)

// specOf parses command-line values. Witnesses have the prefix "witness:".
func specOf(t *testing.T, places ...string) (s Spec) {
	t.Helper()
	for _, text := range places {
		witness, is := strings.CutPrefix(text, "witness:")
		parse, to := ParseRegion, &s.Regions
		if is {
			parse, to, text = ParseWitness, &s.Witnesses, witness
		}
		place, err := parse(text)
		if err != nil {
			t.Fatal(err)
		}
		*to = append(*to, place)
	}
	return s
}

// written writes the deployment to dir and loads each node's configuration.
func written(t *testing.T, dir string, places ...string) map[string]*configs.Config {
	t.Helper()
	existingConfigs, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := New(specOf(t, places...), existingConfigs)
	if err == nil {
		err = plan.Write(dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	nodes := map[string]*configs.Config{}
	for _, n := range plan.Nodes() {
		c, err := configs.Load(filepath.Join(dir, n.Name, configFile))
		if err != nil {
			t.Fatal(err)
		}
		if read, problems := c.CheckCertificate(); !read || len(problems) > 0 {
			t.Errorf("%s: certificate read %v, %v", n.Name, read, problems)
		}
		nodes[n.Name] = c
	}
	return nodes
}

func TestEveryTopologyIsConsistent(t *testing.T) {
	t.Parallel()
	for _, setTopology := range []struct {
		name, places string
		nodes        int
		of, is       string // a node, and what is special about it
	}{
		{"one node", "us-east=10.0.0.1", 1, "us-east-1", "brokers 1 of [] with"},
		{"three regions", "us-east=a.example ap=b.example eu-west=c.example", 3, "ap-1", "brokers 1 of [] with"},
		{"two sites and a witness", "shanghai=a hangzhou=b witness:office=c", 3, "office-1", "witness"},
		{"master and slave", "us-east=a,b eu-west=c", 3, "us-east-2", "brokers 1 of [us-east-1 us-east-2] with eu-west-1"},
		{"master, slave and witness", "us-east=a,b eu-west=c witness:d", 4, "us-east-1", "brokers 1 of [us-east-1 us-east-2] with witness-1"},
		{"three brokers a region", "us-east=a,b,c eu-west=d,e,f", 6, "eu-west-3", "brokers 3 of [] with"},
		{"brokers on one machine, by IPv6", "us-east=::1,[::1]:4232,[::1]:4242,[::1]:4252", 4, "us-east-4", "brokers 4 of [] with"},
	} {
		t.Run(setTopology.name, func(t *testing.T) {
			t.Parallel()
			nodes := written(t, t.TempDir(), strings.Fields(setTopology.places)...)
			if len(nodes) != setTopology.nodes {
				t.Fatalf("%d nodes", len(nodes))
			}
			var dialled []string
			for _, c := range nodes {
				dialled = append(dialled, c.Advertise.Gossip, c.Advertise.NATS, c.Advertise.Admin)
			}
			slices.Sort(dialled)
			if len(slices.Compact(dialled)) != 3*setTopology.nodes {
				t.Errorf("two nodes have one address: %v", dialled)
			}
			for name, c := range nodes {
				if c.Data != "/var/lib/geomq" || len(c.Regions) != len(nodes[setTopology.of].Regions) || c.Gossip.Key != nodes[setTopology.of].Gossip.Key {
					t.Errorf("%s: %+v", name, c)
				}
				for _, member := range c.Gossip.Join {
					if !slices.Contains(dialled, member) || member == c.Advertise.Gossip {
						t.Errorf("%s joins %s", name, member)
					}
				}
				if len(nodes) > 1 && len(c.Gossip.Join) == 0 {
					t.Errorf("%s has no gossip seeds", name)
				}
			}
			one := nodes[setTopology.of]
			is := strings.TrimSpace("brokers " + strings.Join([]string{string('0' + rune(one.Broker.Brokers)), "of", "[" + strings.Join(one.Broker.Nodes, " ") + "]", "with", one.Broker.Witness}, " "))
			if one.Role == configs.RoleWitness {
				is = "witness"
			}
			if is != setTopology.is || one.Broker.Clustered() && len(one.Broker.Routes) != one.Broker.Brokers-1 {
				t.Errorf("%s: %s, with the routes %v", setTopology.of, is, one.Broker.Routes)
			}
		})
	}
}

// Keys are readable only by their owner, and no node has the CA key.
func TestKeysArePrivate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	written(t, dir, "us-east=a", "eu-west=b")
	secrets := 0
	err := filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		secret := strings.Contains(string(text), "PRIVATE KEY") || strings.HasSuffix(path, gossipFile) || strings.HasSuffix(path, usersFile)
		if secret {
			secrets++
		}
		if open := info.Mode().Perm()&0o077 != 0; open == secret {
			t.Errorf("%s: %v", path, info.Mode())
		}
		if strings.HasSuffix(path, "ca.key") != (path == filepath.Join(dir, "authority", "ca.key")) {
			t.Errorf("%s holds the CA key", path)
		}
		return err
	})
	if err != nil || secrets != 11 {
		t.Errorf("%d secrets, %v", secrets, err)
	}
}

// Adding a region and a broker leaves the existing files unchanged.
func TestSecondRunAddsNodes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	written(t, dir, "us-east=a,b,c", "eu-west=d")
	before := contents(t, dir)
	nodes := written(t, dir, "us-east=a,b,c,e", "eu-west=d", "tokyo=f,g")
	after := contents(t, dir)
	for path, text := range before {
		if after[path] != text && path != PortsFile && path != EnvFile {
			t.Errorf("%s has changed", path)
		}
	}
	fourth, tokyo := nodes["us-east-4"], nodes["tokyo-2"]
	if fourth == nil || fourth.Broker.Brokers != 4 || len(fourth.Broker.Routes) != 3 || fourth.Logs[0].Mode != configs.ModeSync {
		t.Fatalf("the fourth broker: %+v", fourth)
	}
	if tokyo == nil || !slices.Equal(tokyo.Regions, []geo.Region{"us-east", "eu-west", "tokyo"}) || !tokyo.DoubleWrites(&tokyo.Logs[0]) || len(tokyo.Logs[0].Regions) != 3 {
		t.Fatalf("the new region: %+v", tokyo)
	}
	if tokyo.Gossip.Key != nodes["us-east-1"].Gossip.Key || after["tokyo-1/ca.crt"] != before["us-east-1/ca.crt"] {
		t.Error("the new region can't talk to the others")
	}
	if !strings.Contains(after[PortsFile], "tokyo-2") || !strings.Contains(after[EnvFile], "https://f:8300") {
		t.Errorf("%s\n%s", after[PortsFile], after[EnvFile])
	}
}

// Referenced secrets may exist only on the node's machine.
func TestSecondRunNeedsNoSecrets(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	written(t, dir, "us-east=a")
	text := strings.Replace(contents(t, dir)["us-east-1/"+configFile], "key_file: gossip.key",
		"key: ${GEOMQ_KEY_THAT_IS_NOT_SET}\n  other_keys: [\"${file:gossip.key}\", \"${file:old.key}\"]\nalerts: {webhook: \"${file:hook}\", secret: \"${file:secret}\"}", 1)
	if err := replace(filepath.Join(dir, "us-east-1", configFile), text); err != nil {
		t.Fatal(err)
	}
	existingConfigs, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	if plan, err := New(specOf(t, "eu-west=b"), existingConfigs); err != nil || len(plan.Nodes()) != 2 {
		t.Errorf("%v, %v", plan, err)
	}
	if err := replace(filepath.Join(dir, "us-east-1", configFile), text+"regoin: us-east\n"); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(dir); err == nil || !strings.Contains(err.Error(), "regoin") {
		t.Errorf("invalid input: %v", err)
	}
}

func TestInterruptedRunCanBeRepeated(t *testing.T) {
	t.Parallel()
	for _, places := range [][]string{{"us-east=a,b,c", "eu-west=d"}, {"us-east=a,b", "eu-west=d"}} {
		dir := t.TempDir()
		written(t, dir, places...)
		for _, lost := range []string{"us-east-2", "us-east-3", "eu-west-1", "client"} {
			if err := os.RemoveAll(filepath.Join(dir, lost)); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.MkdirAll(filepath.Join(dir, ".new-1", "us-east-2"), 0o700); err != nil {
			t.Fatal(err)
		}
		if nodes := written(t, dir, places...); nodes["us-east-2"] == nil || nodes["eu-west-1"] == nil {
			t.Errorf("got %v", nodes)
		}
	}
}

func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		name, _ := filepath.Rel(dir, path)
		all[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Each message must say what to write instead.
func TestInvalidSpecsAreRejected(t *testing.T) {
	t.Parallel()
	for places, says := range map[string]string{
		"us-east=a,a":                  "a appears twice in us-east",
		"us-east=A.example,a.example.": "a.example appears twice",
		"us-east=a us-east=a":          "a appears twice",
		"us-east=a:4222,a:4223":        "choose a NATS port that is 10 higher",
		"us-east=a:65000":              "choose a closer port",
		"us-east=a:0":                  "port 0",
		"us-east=0.0.0.0":              "is a wildcard address",
		"us-east=[::]:4222":            "is a wildcard address",
		"us-east=fe80::1%eth0":         "link-local",
		"us-east=nats://a:4222":        "write only its name or address",
		"us-east=a_b!":                 "neither an IP address nor a host name",
		"us-east=10.0.0.300":           "is not a valid IP address",
		"us-east=a eu-west=127.0.0.1":  "reachable only on its own machine",
		"us-east=a us-east-1=b":        "us-east-1 is a region, and the name of a node of us-east",
		"us-east=a witness:us-east=b":  "us-east is a region and a witness",
		"witness:office=b":             "name one with its hosts",
	} {
		_, err := New(specOf(t, strings.Fields(places)...), nil)
		if !errors.Is(err, ErrSpec) || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", places, err)
		}
	}
	for text, says := range map[string]string{"US_East=a": "write us-east", "us-east": "names no hosts", "us-east=": "names no hosts", "all=a": "reserved for merged views"} {
		if _, err := ParseRegion(text); !errors.Is(err, ErrSpec) || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", text, err)
		}
	}
	for _, text := range []string{"ORDERS", "orders.>", "ORDERS=", "ORDERS=orders..x", "GEOMQ=a.>"} {
		if _, err := ParseLog(text); !errors.Is(err, ErrSpec) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// Regions on one machine get ports of their own.
func TestRegionsShareAMachine(t *testing.T) {
	t.Parallel()
	nodes := written(t, t.TempDir(), "us-east=localhost", "eu-west=127.0.0.1", "tokyo=127.0.0.1:5222")
	for name, address := range map[string]string{"us-east-1": "localhost:4222", "eu-west-1": "127.0.0.1:4232", "tokyo-1": "127.0.0.1:5222"} {
		if got := nodes[name].Advertise.NATS; got != address {
			t.Errorf("%s is at %s", name, got)
		}
	}
}

// A region with one or two nodes cannot grow, and a missing CA is not recreated.
func TestSecondRunRejectsUnsafeChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	written(t, dir, "us-east=a", "eu-west=b,c")
	existingConfigs, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, places := range []string{"us-east=d", "eu-west=b,c,d"} {
		if _, err := New(specOf(t, places), existingConfigs); !errors.Is(err, ErrSpec) || !strings.Contains(err.Error(), "three or more brokers") {
			t.Errorf("%s: %v", places, err)
		}
	}
	other := specOf(t, "tokyo=d")
	other.Logs = []configs.Log{{Name: "PAYMENTS", Topics: []geo.Topic{"payments.>"}}}
	if _, err := New(other, existingConfigs); !errors.Is(err, ErrSpec) || !strings.Contains(err.Error(), "PAYMENTS") {
		t.Errorf("a log that the other regions do not have: %v", err)
	}
	plan, err := New(specOf(t, "tokyo=d"), existingConfigs)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, authority), filepath.Join(t.TempDir(), "safe")); err != nil {
		t.Fatal(err)
	}
	if err := plan.Write(dir); err == nil || !strings.Contains(err.Error(), "restore it") {
		t.Errorf("without the authority: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "tokyo-1")); err == nil {
		t.Error("the deployment was partly written")
	}
}

// A node's certificate is valid only for its region.
func TestCertificateNamesItsRegion(t *testing.T) {
	t.Parallel()
	c := written(t, t.TempDir(), "us-east=a")["us-east-1"]
	id, err := certs.Load(certs.Files{Cert: c.TLS.Cert, Key: c.TLS.Key, CA: c.TLS.CA})
	if err != nil {
		t.Fatal(err)
	}
	if err := id.CheckRegion("us-east"); err != nil {
		t.Error(err)
	}
	if err := id.CheckRegion("eu-west"); !errors.Is(err, certs.ErrRegion) {
		t.Errorf("the certificate is valid for eu-west: %v", err)
	}
}

func TestNewNodesInheritUsersAndSharedSettings(t *testing.T) {
	dir := t.TempDir()
	written(t, dir, "us-east=a.example.com", "eu-west=b.example.com")
	const current = "unlisted: refuse\nusers: [{name: ann, certificate: CN=ann}]\n"
	put := func(node, file, text string, flag int) {
		t.Helper()
		f, err := os.OpenFile(filepath.Join(dir, node, file), os.O_WRONLY|os.O_CREATE|flag, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.WriteString(text); err != nil {
			t.Fatal(err)
		}
	}
	for _, node := range []string{"us-east-1", "eu-west-1"} {
		put(node, configFile, "broker: {max_payload: 4MiB}\nfailover: {failback: manual}\n", os.O_APPEND)
		if err := os.Remove(filepath.Join(dir, node, usersFile)); err != nil {
			t.Fatal(err)
		}
	}

	// Without a copy of the file, the new node must fail to start.
	if c := written(t, dir, "lima=c.example.com")["lima-1"]; len(c.CheckUsers()) == 0 {
		t.Errorf("a node without the users file is valid; its users_file is %q", c.UsersFile)
	}

	put("us-east-1", "users.yaml", current, os.O_TRUNC)
	put("eu-west-1", "users.yaml", "unlisted: allow\n", os.O_TRUNC)
	existingConfigs, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := New(specOf(t, "tokyo=d.example.com"), existingConfigs)
	if err != nil {
		t.Fatal(err)
	}
	if err := plan.Write(dir); err == nil || !strings.Contains(err.Error(), "differ") {
		t.Errorf("with two different users files: %v", err)
	}

	put("eu-west-1", "users.yaml", current, os.O_TRUNC)
	nodes := written(t, dir, "tokyo=d.example.com", "witness:office=e.example.com")
	for _, name := range []string{"tokyo-1", "office-1"} {
		c, model := nodes[name], nodes["us-east-1"]
		if text, err := os.ReadFile(c.UsersFile); string(text) != current || filepath.Dir(c.UsersFile) != filepath.Join(dir, name) {
			t.Errorf("%s has the users file %q: %q, %v", name, c.UsersFile, text, err)
		}
		if c.Failover != model.Failover || c.Broker.MaxPayload != model.Broker.MaxPayload {
			t.Errorf("%s has failover %+v and max_payload %v", name, c.Failover, c.Broker.MaxPayload)
		}
	}
}

func TestAddedRegionsGetTheRocketMQSettings(t *testing.T) {
	t.Parallel()
	dir, s := t.TempDir(), specOf(t, "us-east=a.example,b.example", "witness:office=c.example")
	s.RocketMQ = true
	plan, err := New(s, nil)
	if err == nil {
		err = plan.Write(dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	nodes := written(t, dir, "tokyo=a.example")
	for name, want := range map[string]string{"us-east-1": "a.example:9876", "us-east-2": "b.example:9876", "tokyo-1": "a.example:9886", "office-1": ""} {
		c := nodes[name]
		if c.Advertise.RocketMQ != want || c.Broker.MaxPayload != configs.RocketMQPayload {
			t.Errorf("%s advertises %q, with max_payload %v", name, c.Advertise.RocketMQ, c.Broker.MaxPayload)
		}
		if want != "" && (len(c.Logs) != 2 || len(c.RocketMQ.AccessKeys) != 1 || c.RocketMQ.AccessKeys[0] != nodes["us-east-1"].RocketMQ.AccessKeys[0]) {
			t.Errorf("%s has the logs %v and the keys %v", name, c.Logs, c.RocketMQ.AccessKeys)
		}
	}
}

func TestFirewallRulesAdmitGateways(t *testing.T) {
	spec := specOf(t, "east=a")
	spec.ExistingGateways = true
	plan, err := New(spec, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range plan.Rules() {
		want := rule.Port == defaultPorts.nats || rule.Port == defaultPorts.admin
		if strings.Contains(rule.From, "gateways") != want {
			t.Errorf("port %d is open to %s", rule.Port, rule.From)
		}
	}
}

func TestClustersBehindGatewaysDoNotAdvertise(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Spec)
		want   bool
	}{
		"no gateway":         {func(*Spec) {}, false},
		"a new gateway":      {func(s *Spec) { s.Gateways = []Site{{Name: "east", Hosts: []string{"app"}}} }, true},
		"an earlier gateway": {func(s *Spec) { s.ExistingGateways = true }, true},
	} {
		spec := specOf(t, "east=a,b,c")
		c.change(&spec)
		plan, err := New(spec, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range plan.nodes {
			if got := strings.Contains(string(n.text), "no_advertise: true"); got != c.want {
				t.Errorf("%s: the file of %s is:\n%s", name, n.config.Node, n.text)
			}
		}
	}
}

func TestGatewaysTerminateTLSUnlessUsersMayLogInByCertificate(t *testing.T) {
	for _, c := range []struct {
		users      string
		mode       GatewayTLS
		terminates bool
	}{{"", "", true}, {"users.yaml", "", false}, {"users.yaml", TerminateTLS, true}, {"", PassTLSThrough, false}} {
		plan := &Plan{spec: Spec{UsersFile: c.users, GatewayTLS: c.mode}}
		if plan.terminatesTLS() != c.terminates {
			t.Errorf("with the users file %q and the mode %q, terminatesTLS is %t", c.users, c.mode, !c.terminates)
		}
	}
}
