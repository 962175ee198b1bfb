package clienttest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
	"geomq/internal/tool/dev"
	"geomq/internal/tool/lab"
)

// waitTimeout bounds every wait. It is generous to allow for overloaded machines.
const waitTimeout = 2 * time.Minute

// Config describes a deployment. The zero value is three regions with one log.
type Config struct {
	// Regions defaults to us-east, eu-west and ap-south. Failover requires a majority of them to be up.
	Regions []geo.Region
	// Logs has the same meaning as in a node's configuration. It defaults to ORDERS with the topic orders.>.
	Logs []configs.Log
	// Groups are created at startup, with the defaults of geomq group create. A program that uses
	// client.WorkConfig.Create needs none.
	Groups []Group
	// Logger receives the nodes' logs. If nil, they are discarded.
	Logger *slog.Logger
}

// Group describes a consumer group. Name and Topic are required.
type Group struct {
	Name  string
	Topic geo.Topic
	// Scope says in how many regions a message is processed. It defaults to group.Once.
	Scope group.Scope
	// New starts the group at the end of the log instead of the beginning.
	New bool
	// AckWait, Backoff, MaxDeliver and MaxAckPending have the same meaning as for a JetStream consumer.
	AckWait       time.Duration
	Backoff       []time.Duration
	MaxDeliver    int
	MaxAckPending int
	// Ordered processes each key's messages in order.
	Ordered bool
}

// request returns the request that creates the group.
func (g Group) request() api.CreateGroupRequest {
	defaultAckPending := group.DefaultAckPending
	if g.Ordered {
		defaultAckPending = 1
	}
	return api.CreateGroupRequest{
		Name:          g.Name,
		Topic:         g.Topic,
		Scope:         cmp.Or(g.Scope, group.Once),
		New:           g.New,
		AckWait:       cmp.Or(g.AckWait, group.DefaultAckWait),
		Backoff:       g.Backoff,
		MaxDeliver:    g.MaxDeliver,
		MaxAckPending: cmp.Or(g.MaxAckPending, defaultAckPending),
		Ordered:       g.Ordered,
	}
}

// Deployment is a set of single-node regions.
type Deployment struct {
	dir      string
	reserved []*configs.Config // the nodes whose ports Close releases
	regions  []*region
	// fail reports errors that occur after startup.
	fail func(error)
}

// Start opens a Deployment that is closed when the test ends. Any error fails the test.
func Start(t testing.TB, cfg Config) *Deployment {
	t.Helper()
	d, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	d.fail = func(err error) { t.Error(err) }
	t.Cleanup(d.Close)
	return d
}

// Open is like Start, for use in examples and TestMain. It returns when every log is open and replicating, and every
// region has the groups. The caller must close the Deployment. Its methods panic on errors that would otherwise fail
// the test.
func Open(cfg Config) (*Deployment, error) {
	if len(cfg.Regions) == 0 {
		cfg.Regions = dev.DefaultRegions()
	}
	d := &Deployment{fail: func(err error) { panic(err) }}
	if err := d.open(cfg); err != nil {
		d.fail = func(error) {} // err is already being returned
		d.Close()
		return nil, fmt.Errorf("start geomq for a test: %w", err)
	}
	return d, nil
}

func (d *Deployment) open(cfg Config) (err error) {
	if d.dir, err = os.MkdirTemp("", "geomq-clienttest-"); err != nil {
		return err
	}
	if err := d.configure(cfg); err != nil {
		return err
	}
	for _, r := range d.regions {
		r.start()
	}
	if err := d.awaitAll((*region).joined); err != nil {
		return err
	}
	for _, g := range cfg.Groups {
		if err := d.create(g); err != nil {
			return fmt.Errorf("group %s: %w", g.Name, err)
		}
	}
	return nil
}

func (d *Deployment) create(g Group) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	var err error
	for _, r := range d.regions { // not every region holds the group's log
		if _, err = r.admin.Do(ctx, g.request(), func(api.Step) {}); !errors.Is(err, api.ErrBadRequest) {
			break
		}
	}
	if err != nil {
		return err
	}
	return d.awaitAll(func(r *region, ctx context.Context) error { return r.hasGroup(ctx, g.Name) })
}

// awaitAll blocks until every running region meets the condition.
func (d *Deployment) awaitAll(condition func(*region, context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	for {
		var unmet error
		for _, r := range d.regions {
			running, err := r.running()
			if err != nil {
				return err
			}
			if running && unmet == nil {
				unmet = condition(r, ctx)
			}
		}
		if unmet == nil {
			return nil
		}
		if !sys.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("after %s: %w", waitTimeout, unmet)
		}
	}
}

// URL returns the comma-separated addresses of the given regions in order, or of all regions if none is given.
// Addresses do not change across Lose and Return.
func (d *Deployment) URL(regions ...geo.Region) string {
	if len(regions) == 0 {
		regions = d.regions[0].cfg.Regions
	}
	var all []string
	for _, name := range regions {
		all = append(all, "nats://"+d.region(name).cfg.Listen.NATS)
	}
	return strings.Join(all, ",")
}

// AdminURL returns the address of a region's HTTP API. It is valid for GEOMQ_ADMIN, and serves the dashboard.
func (d *Deployment) AdminURL(region geo.Region) string { return d.region(region).admin.URL() }

// Lose stops a region and returns when it is down. The other regions detect the failure on their own.
func (d *Deployment) Lose(region geo.Region) {
	if err := d.region(region).stop(); err != nil {
		d.fail(err)
	}
}

// Return restarts a stopped region with its data and blocks until it accepts messages. Consumer groups and producers
// fail back automatically. This can take 30 s while another region is down.
func (d *Deployment) Return(name geo.Region) {
	d.region(name).start()
	if err := d.awaitAll((*region).ready); err != nil {
		d.fail(fmt.Errorf("restart %s: %w", name, err))
	}
}

// Close stops all regions and removes their data. It is idempotent.
func (d *Deployment) Close() {
	errs := make([]error, len(d.regions))
	var all sync.WaitGroup
	for i, r := range d.regions {
		all.Go(func() {
			r.admin.Close()
			errs[i] = r.stop()
		})
	}
	all.Wait()
	for _, c := range d.reserved {
		lab.ReleasePorts(c)
	}
	d.reserved = nil
	if err := errors.Join(append(errs, os.RemoveAll(d.dir))...); err != nil {
		d.fail(err)
	}
}

// region panics if the name is unknown, which is a bug in the test.
func (d *Deployment) region(name geo.Region) *region {
	at := slices.IndexFunc(d.regions, func(r *region) bool { return r.cfg.Region == name })
	if at < 0 {
		panic(fmt.Sprintf("clienttest: there is no region %q, only %s", name, geo.Names(d.regions[0].cfg.Regions)))
	}
	return d.regions[at]
}
