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

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/control"
	"geomq/geotest"
	"geomq/geotest/sidebyside"
)

// Regions that speak in clear are changed over to TLS, one after the other, while they
// are written and read: first they let both in, then nobody without a certificate.
func TestChangingOverToTLS(t *testing.T) {
	if sidebyside.Apart(t) {
		return
	}
	c := startChange(t, func(*change, *configs.Config) {}, "us-east", "eu-west")
	c.round(func(cfg *configs.Config) { cfg.TLS = c.tls(string(cfg.Region), true) })
	c.round(func(cfg *configs.Config) { cfg.TLS.Optional = false })
	c.finish()
}

// change is a deployment whose regions are started again in rounds, with another
// configuration each.
type change struct {
	t       *testing.T
	folder  string      // of certificates
	next    certs.Files // of another authority
	both    string      // file with the certificates of both authorities
	regions *Regions
	load    *Workload
	abroad  *publishes // by a client that goes to any region
	stop    context.CancelFunc
}

func startChange(t *testing.T, configure func(*change, *configs.Config), regions ...string) *change {
	c := &change{t: t, folder: t.TempDir(), both: filepath.Join(t.TempDir(), "both.crt")}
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
	c.regions = StartRegions(t, Options{Regions: regions, Secure: client.Client(), Configure: func(cfg *configs.Config) {
		cfg.Failover.DownAfter = 15 * time.Second // longer than a restart on a busy machine
		cfg.Logs = append(cfg.Logs, configs.Log{Name: "AUDIT", Topics: []geo.Topic{"audit.>"}})
		configure(c, cfg)
	}})
	c.load = StartWorkload(t, c.regions, 30, geotest.Seed(t))
	var urls []string
	for _, r := range c.regions.All() {
		urls = append(urls, r.NATS)
	}
	publishing, stop := context.WithCancel(t.Context())
	c.stop = stop
	t.Cleanup(stop)
	c.abroad = publishTo(publishing, t, 200, "audit.abroad", strings.Join(urls, ","), c.regions.All()[0].trust, nats.MaxReconnects(-1))
	return c
}

// files makes a certificate for hosts on this machine.
func (c *change) files(name string) certs.Files {
	c.t.Helper()
	files, err := certs.Create(c.folder, name, []string{"127.0.0.1"})
	if err != nil {
		c.t.Fatal(err)
	}
	return files
}

func (c *change) tls(name string, optional bool) configs.TLS {
	files := c.files(name)
	return configs.TLS{Cert: files.Cert, Key: files.Key, CA: files.CA, Verify: true, Optional: optional}
}

// put writes into one file what others hold.
func (c *change) put(file string, from ...string) {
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

// renew puts a certificate of the next authority into the place of one that is in use.
func (c *change) renew(name string) {
	c.t.Helper()
	folder := filepath.Dir(c.next.CA)
	if name != "client" {
		if _, err := certs.Create(folder, name, []string{"127.0.0.1"}); err != nil {
			c.t.Fatal(err)
		}
	}
	for _, kind := range []string{".key", ".crt"} {
		c.put(filepath.Join(c.folder, name+kind), filepath.Join(folder, name+kind))
	}
}

// round starts each region again, and waits until all links stream before the next one.
func (c *change) round(configure func(*configs.Config)) {
	c.t.Helper()
	for _, s := range c.regions.sites {
		s.up = false
		s.process.Interrupt()
		s.reconfigure(c.t, configure)
		c.regions.Restart(c.t, s.Name)
		geotest.Await(c.t, time.Minute, c.linked)
	}
}

// reconfigure changes the configuration with which the region starts next.
func (s *site) reconfigure(t *testing.T, change func(*configs.Config)) {
	t.Helper()
	cfg, err := configs.Load(s.config)
	if err != nil {
		t.Fatal(err)
	}
	change(cfg)
	text, err := cfg.Marshal()
	if err == nil {
		err = os.WriteFile(s.config, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.Admin = adminURL(cfg)
}

// linked says which link does not stream.
func (c *change) linked(ctx context.Context) error {
	status, err := nodeAt(c.t, c.regions, "us-east").Status(ctx, admin.ScopeAll)
	if err != nil {
		return err
	}
	streaming := 0
	for _, l := range status.Links {
		if l.State != admin.LinkStreaming {
			return fmt.Errorf("the link of %s into %s is %s", status.StreamOf(l), l.To, l.State)
		}
		streaming++
	}
	if n := len(c.regions.sites); streaming < n*(n-1) {
		return fmt.Errorf("%d links stream: %v", streaming, status.Problems)
	}
	return nil
}

// finish looks at all that the change may have cost.
func (c *change) finish() {
	t := c.t
	t.Helper()
	c.stop()
	c.abroad.group.Wait()
	t.Logf("%d publishes by a client of all regions, %d needed a second try", c.abroad.sent.Load(), c.abroad.again.Load())
	if n := c.abroad.failed.Load(); n > 0 || c.abroad.sent.Load() < 500 {
		t.Errorf("of %d publishes %d failed twice, the last with: %v", c.abroad.sent.Load(), n, c.abroad.last.Load())
	}
	settled(t, c.regions, c.load)
	page, err := nodeAt(t, c.regions, "eu-west").Events(t.Context(), admin.EventQuery{Kinds: []string{string(control.RegionState)}, Limit: 1000})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range page.Events {
		t.Errorf("a region was not taken for well: %s", e.Text)
	}
}
