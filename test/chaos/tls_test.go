package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
)

// Plaintext regions switch to TLS one at a time under load. They first accept both, and then require certificates.
func TestRollingSwitchToTLS(t *testing.T) {
	parallel.SkipUnlessSampled(t)
	if parallel.Isolate(t) {
		return
	}
	c := startRollout(t, func(*rollout, *configs.Config) {}, "us-east", "eu-west")
	c.round(func(cfg *configs.Config) { cfg.TLS = c.tls(string(cfg.Region), true) })
	c.round(func(cfg *configs.Config) { cfg.TLS.Optional = false })
	c.finish()
}

// rollout is a deployment whose regions restart in rounds, each with a new configuration.
type rollout struct {
	t       *testing.T
	dir     string      // certificate directory
	next    certs.Files // issued by the next CA
	both    string      // bundle of both CAs
	regions *Regions
	load    *Workload
	roaming *publishLoad // a client that connects to any region
	stop    context.CancelFunc
}

func startRollout(t *testing.T, configure func(*rollout, *configs.Config), regions ...string) *rollout {
	c := &rollout{t: t, dir: t.TempDir(), both: filepath.Join(t.TempDir(), "both.crt")}
	files := c.files("client")
	var err error
	if c.next, err = certs.Create(t.TempDir(), "client", []string{"127.0.0.1"}); err != nil {
		t.Fatal(err)
	}
	c.put(c.both, files.CA, c.next.CA)
	files.CA = c.both
	client, err := certs.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	for name, file := range map[string]string{"GEOMQ_CERT": files.Cert, "GEOMQ_KEY": files.Key, "GEOMQ_CA": files.CA} {
		t.Setenv(name, file)
	}
	users := filepath.Join(t.TempDir(), "users.yaml")
	if err := os.WriteFile(users, []byte("unlisted: allow\nusers: [{name: ann, certificate: CN=client, admin: admin}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.regions = StartRegions(t, Options{Regions: regions, Secure: client.Client(), Configure: func(cfg *configs.Config) {
		cfg.UsersFile, cfg.Gossip.Key = users, "MDEyMzQ1Njc4OWFiY2RlZg=="
		cfg.Failover.DownAfter = 15 * time.Second // longer than a restart on a busy machine
		cfg.Logs = append(cfg.Logs, configs.Log{Name: "AUDIT", Topics: []geo.Topic{"audit.>"}})
		configure(c, cfg)
	}})
	c.load = StartWorkload(t, c.regions, 30, testkit.Seed(t))
	var urls []string
	for _, r := range c.regions.All() {
		urls = append(urls, r.NATS)
	}
	publishing, stop := context.WithCancel(t.Context())
	c.stop = stop
	t.Cleanup(stop)
	c.roaming = publishTo(publishing, t, 200, "audit.abroad", strings.Join(urls, ","), c.regions.All()[0].optionalTLS, nats.MaxReconnects(-1))
	return c
}

// files creates a certificate for the loopback address.
func (c *rollout) files(name string) certs.Files {
	c.t.Helper()
	files, err := certs.Create(c.dir, name, []string{"127.0.0.1"})
	if err != nil {
		c.t.Fatal(err)
	}
	return files
}

func (c *rollout) tls(name string, optional bool) configs.TLS {
	files := c.files(name)
	return configs.TLS{Cert: files.Cert, Key: files.Key, CA: files.CA, Verify: true, Optional: optional}
}

// put concatenates files into file.
func (c *rollout) put(file string, from ...string) {
	c.t.Helper()
	var all []byte
	for _, one := range from {
		text, err := os.ReadFile(one)
		if err != nil {
			c.t.Fatal(err)
		}
		all = append(all, text...)
	}
	if err := os.WriteFile(file, all, 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// renew replaces a certificate in use with one from the next CA.
func (c *rollout) renew(name string) {
	c.t.Helper()
	dir := filepath.Dir(c.next.CA)
	if name != "client" {
		if _, err := certs.Create(dir, name, []string{"127.0.0.1"}); err != nil {
			c.t.Fatal(err)
		}
	}
	for _, kind := range []string{".key", ".crt"} {
		c.put(filepath.Join(c.dir, name+kind), filepath.Join(dir, name+kind))
	}
}

// round restarts the regions one at a time, and waits for all links to stream after each.
func (c *rollout) round(configure func(*configs.Config)) {
	c.t.Helper()
	for _, s := range c.regions.sites {
		s.up = false
		s.process.Interrupt()
		s.reconfigure(c.t, configure)
		c.regions.Restart(c.t, s.Name)
		testkit.Await(c.t, time.Minute, c.linked)
	}
}

// reconfigure changes the configuration for the next start.
func (s *site) reconfigure(t *testing.T, change func(*configs.Config)) {
	t.Helper()
	cfg, err := configs.Load(s.config)
	if err != nil {
		t.Fatal(err)
	}
	change(cfg)
	testkit.WriteConfig(t, s.config, cfg)
	s.Admin = lab.AdminURL(cfg)
}

// linked returns an error unless all links are streaming.
func (c *rollout) linked(ctx context.Context) error {
	status, err := nodeAt(c.t, c.regions, "us-east").Status(ctx, api.ScopeAll)
	if err != nil {
		return err
	}
	streaming := 0
	for _, l := range status.Links {
		if l.State != api.LinkStreaming {
			return fmt.Errorf("the link of %s into %s is %s", l.Stream, l.To, l.State)
		}
		streaming++
	}
	if n := len(c.regions.sites); streaming < n*(n-1) {
		return fmt.Errorf("%d links stream: %v", streaming, status.Problems)
	}
	return nil
}

// finish checks that the rollout caused no loss, failed publish or failover.
func (c *rollout) finish() {
	t := c.t
	t.Helper()
	testkit.Await(t, time.Minute, func(context.Context) error { // a rollout can take less than 2.5 s
		if n := c.roaming.sent.Load(); n < 500 {
			return fmt.Errorf("only %d publishes", n)
		}
		return nil
	})
	c.stop()
	c.roaming.group.Wait()
	t.Logf("%d publishes by a client of all regions, %d needed a second try", c.roaming.sent.Load(), c.roaming.retried.Load())
	if n := c.roaming.failed.Load(); n > 0 {
		t.Errorf("of %d publishes %d failed twice, the last with: %v", c.roaming.sent.Load(), n, c.roaming.last.Load())
	}
	checkConverged(t, c.regions, c.load)
	page, err := nodeAt(t, c.regions, "eu-west").Events(t.Context(), api.EventQuery{Kinds: []string{string(control.RegionState)}, Limit: 1000})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range page.Events {
		t.Errorf("unexpected region state change: %s", e.Text)
	}
}
