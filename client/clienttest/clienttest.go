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

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/ports"
	"geomq/geo/sleep"
)

// patience is how long anything may take on a machine that has too much to do.
const patience = 2 * time.Minute

// Config says what to run. The zero Config is three regions with one log.
type Config struct {
	// Regions are us-east, eu-west and ap-south if there are none. The work of a lost one moves where more than half of
	// them are left.
	Regions []geo.Region
	// Logs are as in a node's configuration; ORDERS for orders.> if there are none.
	Logs []configs.Log
	// Groups are created at the start, as by an operator with geomq group create, and with its defaults. A program that
	// uses client.WorkConfig.Create needs none.
	Groups []Group
	// Logger gets the nodes' lines; nil is silent.
	Logger *slog.Logger
}

// Group is a consumer group, of which Name and Topic are needed.
type Group = admin.CreateGroupOrder

// Deployment is regions of one node each.
type Deployment struct {
	folder  string
	ports   []int
	regions []*region
	// fail is told what goes wrong after the start.
	fail func(error)
}

// Start opens a Deployment that ends with the test. Whatever goes wrong with it fails the test.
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

// Open is Start for examples and TestMain. It returns when every log is open and copied, and every region has the groups.
// Whoever calls it closes the Deployment, whose methods panic where those of Start would fail the test.
func Open(cfg Config) (*Deployment, error) {
	if len(cfg.Regions) == 0 {
		cfg.Regions = []geo.Region{"us-east", "eu-west", "ap-south"}
	}
	if len(cfg.Logs) == 0 {
		cfg.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}}
	}
	d := &Deployment{fail: func(err error) { panic(err) }}
	if err := d.open(cfg); err != nil {
		d.fail = func(error) {} // it is known
		d.Close()
		return nil, fmt.Errorf("start geomq for a test: %w", err)
	}
	return d, nil
}

func (d *Deployment) open(cfg Config) (err error) {
	if d.folder, err = os.MkdirTemp("", "geomq-clienttest-"); err != nil {
		return err
	}
	if err := d.lay(cfg); err != nil {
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
	g.Scope, g.AckWait = cmp.Or(g.Scope, group.Once), cmp.Or(g.AckWait, group.DefaultAckWait)
	if g.MaxAckPending == 0 {
		if g.MaxAckPending = group.DefaultAckPending; g.Ordered {
			g.MaxAckPending = 1
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var err error
	for _, r := range d.regions { // not each one has the group's log
		if _, err = r.admin.Do(ctx, g, func(admin.Step) {}); !errors.Is(err, admin.ErrBadRequest) {
			break
		}
	}
	if err != nil {
		return err
	}
	return d.awaitAll(func(r *region, ctx context.Context) error { return r.knows(ctx, g.Name) })
}

// awaitAll waits until each region that runs meets a condition.
func (d *Deployment) awaitAll(condition func(*region, context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for {
		var unmet error
		for _, r := range d.regions {
			runs, err := r.runs()
			if err != nil {
				return err
			}
			if runs && unmet == nil {
				unmet = condition(r, ctx)
			}
		}
		if unmet == nil {
			return nil
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			return fmt.Errorf("after %s: %w", patience, unmet)
		}
	}
}

// URL has the addresses of these regions in that order, parted by commas; without any, those of all. They stay the same
// through Lose and Return.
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

// Admin asks a region's node, and gives it orders. Its URL is what GEOMQ_ADMIN takes, and shows a page in a browser.
func (d *Deployment) Admin(region geo.Region) *admin.Client { return d.region(region).admin }

// Lose returns when a region is gone. The others notice that by themselves.
func (d *Deployment) Lose(region geo.Region) {
	if err := d.region(region).stop(); err != nil {
		d.fail(err)
	}
}

// Return starts a lost region again, with what it had, and returns when it takes messages. Work and producers come home by
// themselves. While another region is lost, too, that may take 30 s.
func (d *Deployment) Return(name geo.Region) {
	d.region(name).start()
	if err := d.awaitAll((*region).ready); err != nil {
		d.fail(fmt.Errorf("bring %s back: %w", name, err))
	}
}

// Close ends all regions and removes their data. Calling it again does nothing.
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
	ports.Release(d.ports...)
	d.ports = nil
	if err := errors.Join(append(errs, os.RemoveAll(d.folder))...); err != nil {
		d.fail(err)
	}
}

// region panics at a name that there isn't: that is a mistake in the test.
func (d *Deployment) region(name geo.Region) *region {
	at := slices.IndexFunc(d.regions, func(r *region) bool { return r.cfg.Region == name })
	if at < 0 {
		panic(fmt.Sprintf("clienttest: there is no region %q, only %s", name, geo.Names(d.regions[0].cfg.Regions)))
	}
	return d.regions[at]
}
