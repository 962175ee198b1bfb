package chaos

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
)

// Log is the log that every region of a Regions has, and Topic its topic.
const (
	Log   = lab.Log
	Topic = lab.Topic
)

// openWait is how long the recovery of a log whose tail may be lost waits for unreachable regions.
const openWait = 5 * time.Second

// Options configures StartRegions.
type Options struct {
	// Regions lists the region names. The default is us-east, eu-west and ap-south.
	Regions []string
	// Brokers is the number of brokers per region, 1 by default. Each broker is a process, which fault methods address
	// by node name, such as us-east-2. Two brokers form a master and a slave, with a node of another region
	// as witness. Their logs have mode async, unless Configure sets sync.
	Brokers map[string]int
	// ProxyAll also gives the links into a multi-broker region a proxy. It leads to the region's master, or to the first
	// broker of a cluster, which must therefore keep running.
	ProxyAll bool
	// CutGossip makes Cut affect gossip too. Otherwise gossip is direct.
	CutGossip bool
	// PowerCuts enables the recording of data directories, which PowerCut requires.
	PowerCuts bool
	// StrictDirectories makes PowerCut also remove the block files whose directories were not synced.
	StrictDirectories bool
	// Configure changes each node's configuration before it is written.
	Configure func(*configs.Config)
	// assignHost, if set, puts a region on its own host and returns the function that runs geomq there. Such regions
	// have no proxies between them; their hosts can be disconnected instead.
	assignHost func(*configs.Config) (run program)
	// run, if set, starts geomq in place of the program under test.
	run program
	// Secure is the client TLS configuration for regions that require TLS.
	Secure *tls.Config
}

// Regions is a deployment with one `geomq server` process per broker. Each pair of regions has two proxies, one per
// replication direction, on which Cut, Heal, Delay, Slice and Rate act. Admin requests and clients bypass the proxies,
// and so does gossip unless Options.CutGossip is set.
//
// All methods must be called from the test's goroutine.
type Regions struct {
	sites []*site
	paths map[pull]*lab.Proxy
}

// pull names the direction of a link: sink pulls from source.
type pull struct{ sink, source string }

// program starts geomq with args on some host, like testkit.Start.
type program func(t testing.TB, args ...string) *testkit.Process

// site is one broker and its process. It is named after the region if it is the only broker, and after the node
// otherwise.
type site struct {
	Region
	region  string
	config  string // file
	data    string // directory
	gossip  string // host:port on which it listens
	relay   *relay // gossip relay, or nil
	process *testkit.Process
	// direct holds the direct addresses of a master or slave. Clients use its gateway.
	direct *Region
	// run starts geomq on the region's host.
	run program
	// recorder is nil without Options.PowerCuts, and until the next launch after a power cut.
	recorder *recorder
	strict   bool               // Options.StrictDirectories
	earlier  []*testkit.Process // the processes before the current one, for their output
	up       bool               // desired state; Failed detects unexpected exits
}

// StartRegions starts a deployment in temporary directories and waits until every region is ready.
func StartRegions(t testing.TB, o Options) *Regions {
	t.Helper()
	parallel.SkipInShort(t)
	if o.Regions == nil {
		o.Regions = []string{"us-east", "eu-west", "ap-south"}
	}
	parallel.Deploy(t, len(o.Regions)+len(o.Brokers))
	r := &Regions{paths: map[pull]*lab.Proxy{}}
	relays, hosts := map[geo.Region]*relay{}, map[geo.Region]program{}
	topology := lab.Topology{BrokersIn: map[geo.Region]int{}, Listen: func(c *configs.Config) error {
		testkit.ReservePorts(t, c)
		if o.assignHost != nil {
			hosts[c.Region] = o.assignHost(c)
		}
		if o.CutGossip && relays[c.Region] == nil { // only for the region's first node
			relays[c.Region] = startRelay(t, c.Listen.Gossip)
			c.Advertise.Gossip = relays[c.Region].Addr()
		}
		return nil
	}}
	for _, name := range o.Regions {
		topology.Regions = append(topology.Regions, geo.Region(name))
		topology.BrokersIn[geo.Region(name)] = o.Brokers[name]
	}
	cfgs := nodeConfigs(t, topology)
	for _, c := range cfgs {
		for _, source := range cfgs {
			proxied := o.ProxyAll || o.Brokers[string(source.Region)] <= 1
			if source.Region != c.Region && proxied && o.assignHost == nil {
				r.routeViaProxy(t, c, source)
			}
		}
		s := o.newSite(t, c)
		s.relay = relays[c.Region]
		if o.assignHost != nil {
			s.run = hosts[c.Region]
		}
		r.sites = append(r.sites, s)
	}
	t.Cleanup(func() { r.dumpLogs(t) })
	for _, s := range r.sites {
		s.launch(t)
		if o.ProxyAll && s.direct != nil {
			go r.followMaster(t.Context(), s)
		}
	}
	for _, s := range r.sites {
		if err := testkit.Eventually(t, readyTimeout, s.readiness(t)); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

// nodeConfigs returns the configurations of a topology, with the settings that all fault tests share.
func nodeConfigs(t testing.TB, topology lab.Topology) []*configs.Config {
	cfgs := testkit.Configs(t, topology)
	for _, c := range cfgs {
		c.Broker.OpenWait, c.Link.Via = openWait, map[geo.Region]string{}
	}
	return cfgs
}

// routeViaProxy makes sink pull from source through the proxy between their regions.
func (r *Regions) routeViaProxy(t testing.TB, sink, source *configs.Config) {
	route := pull{string(sink.Region), string(source.Region)}
	if r.paths[route] == nil {
		r.paths[route] = testkit.StartProxy(t, source.Listen.NATS)
	}
	sink.Link.Via[source.Region] = r.paths[route].Addr()
}

// newSite applies the options to a node and writes its configuration.
func (o *Options) newSite(t testing.TB, c *configs.Config) *site {
	t.Helper()
	name := string(c.Region)
	if o.Brokers[name] > 1 {
		name = c.Node
	}
	if o.PowerCuts {
		storeOnDisk(t, c, name)
	}
	c.FillDefaults()
	if o.Configure != nil {
		o.Configure(c)
	}
	if c.Broker.Elects() {
		c.Listen.Gateway, c.Gateway.Elsewhere = testkit.FreePort(t), false
		c.Logs = slices.Clone(c.Logs)
		for i := range c.Logs {
			if l := &c.Logs[i]; l.Mode != configs.ModeSync || l.Flush == configs.FlushAsync {
				l.Mode = configs.ModeAsync
			}
		}
	}
	if name == c.Node {
		c.FillDefaults()
	}
	s := routeViaGateway(writeConfig(t, c, name), c)
	s.Secure = o.Secure
	s.strict = o.StrictDirectories
	if o.run != nil {
		s.run = o.run
	}
	if o.PowerCuts {
		s.record(t)
	}
	return s
}

// writeConfig writes a broker's configuration file.
func writeConfig(t testing.TB, c *configs.Config, name string) *site {
	t.Helper()
	s := &site{region: string(c.Region), config: filepath.Join(t.TempDir(), name+".yaml"), data: c.Data, gossip: c.Listen.Gossip, run: testkit.Start}
	s.Region = Region{Name: name, NATS: "nats://" + c.Listen.NATS, Admin: lab.AdminURL(c)}
	testkit.WriteConfig(t, s.config, c)
	return s
}

// launch starts the process without waiting for it.
func (s *site) launch(t testing.TB) {
	t.Helper()
	if s.process != nil {
		s.earlier = append(s.earlier, s.process)
	}
	s.process = s.run(t, "server", "-c", s.config)
	s.up = true
}

// insecureClient probes readiness without verifying certificates.
var insecureClient = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

// readyTimeout is how long a node may take to become ready.
const readyTimeout = time.Minute

// awaitReady waits until the region's own logs are open. A master or slave only has to be live.
func (s *site) awaitReady(t testing.TB) {
	t.Helper()
	testkit.Await(t, readyTimeout, s.readiness(t))
}

// readiness returns the condition of awaitReady. It stops the test if the process has exited.
func (s *site) readiness(t testing.TB) func(context.Context) error {
	ready := s.Admin + "/readyz"
	if s.direct != nil {
		ready = s.Admin + "/healthz"
	}
	return func(ctx context.Context) error {
		if s.process.Ended() {
			t.Fatalf("region %s exited with %d:\n%s", s.Name, s.process.ExitCode(), s.process.Output())
		}
		if _, err := lab.Get(ctx, insecureClient, ready); err != nil {
			return fmt.Errorf("%w; output of %s:\n%s", err, s.Name, s.process.Output())
		}
		return nil
	}
}

// All returns the regions in the order of Options. A multi-broker region has the NATS URLs of all brokers and the admin
// URL of the first running one.
func (r *Regions) All() []Region {
	var all []Region
	for _, s := range r.sites {
		if n := len(all); n > 0 && all[n-1].Name == s.region {
			all[n-1].NATS += "," + s.NATS
			continue
		}
		all = append(all, Region{Name: s.region, NATS: s.NATS, Admin: r.admin(s.region), Secure: s.Secure})
	}
	return all
}

// admin returns the admin URL of a region or node.
func (r *Regions) admin(name string) string {
	at := ""
	for _, s := range r.sites {
		if (s.region == name || s.Name == name) && (at == "" || s.up) {
			at = s.Admin
			if s.up {
				break
			}
		}
	}
	return at
}

// Output returns the recent output of a region's current process.
func (r *Regions) Output(t testing.TB, region string) string {
	return r.site(t, region).process.Output()
}

// Failed returns an error if a region has exited unexpectedly.
func (r *Regions) Failed() error {
	for _, s := range r.sites {
		if s.up && s.process.Ended() {
			return fmt.Errorf("region %s exited unexpectedly with %d:\n%s", s.Name, s.process.ExitCode(), s.process.Output())
		}
	}
	return nil
}

func (r *Regions) site(t testing.TB, name string) *site {
	t.Helper()
	for _, s := range r.sites {
		if s.Name == name {
			return s
		}
	}
	t.Fatalf("no region %s", name)
	return nil
}

func (r *Regions) path(t testing.TB, sink, source string) *lab.Proxy {
	t.Helper()
	p := r.paths[pull{sink, source}]
	if p == nil {
		t.Fatalf("no path by which %s pulls from %s", sink, source)
	}
	return p
}

// logsVariable names a directory for the full node logs of a failed test. If it is unset, only their tails are printed.
const logsVariable = "GEOMQ_LAB_LOGS"

// dumpLogs prints the node logs of a failed test.
func (r *Regions) dumpLogs(t testing.TB) {
	if !t.Failed() {
		return
	}
	for _, s := range r.sites {
		if s.process != nil { // otherwise it was never started
			logOutput(t, s.Name, append(s.earlier, s.process))
		}
	}
}

// logOutput prints the end of the output of a server's processes. If logsVariable is set, it saves all of it.
func logOutput(t testing.TB, name string, processes []*testkit.Process) {
	var all string
	for _, p := range processes {
		all += p.Output()
	}
	shown := 4000
	if dir := os.Getenv(logsVariable); dir != "" {
		path := filepath.Join(dir, fmt.Sprintf("%s-%d-%s.log", strings.ReplaceAll(t.Name(), "/", "-"), os.Getpid(), name))
		if err := os.WriteFile(path, []byte(all), 0o600); err != nil {
			t.Error(err)
		}
		shown = 400
	}
	t.Logf("last output of %s:\n%s", name, all[max(0, len(all)-shown):])
}

// storeOnDisk puts a node's data on the machine's disk. That disk may be nearly full, and the default thresholds would
// then stop replication, so the node gets the lowest ones.
func storeOnDisk(t testing.TB, c *configs.Config, name string) {
	c.Data = filepath.Join(parallel.OnDisk(t), name)
	c.Disk = configs.Disk{StopReplicas: 1}
}
