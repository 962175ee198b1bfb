package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

// brokerFlags select the brokers to connect to, by URL or by region.
type brokerFlags struct {
	connectionFlags
	region string
	nats   string
}

func (f *brokerFlags) flags(a *app, cmd *cobra.Command) {
	f.connectionFlags.flags(cmd)
	cmd.Flags().StringVar(&f.region, "region", "", "region to connect to (default: the region of the node that is contacted)")
	cmd.Flags().StringVar(&f.nats, "nats", "", "NATS `URL` of the brokers, instead of looking it up in the deployment")
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
}

// brokers holds the addresses of a region's brokers.
type brokers struct {
	url string
	// region is empty where the URL was given.
	region geo.Region
	// plaintext is true if none of them uses TLS.
	plaintext bool
	credentials
	// regionStatus is the region's failover state.
	regionStatus states.Decision
	admins       []string // admin URLs of all known nodes
}

func (b brokers) String() string {
	if b.region == "" {
		return b.url
	}
	return fmt.Sprintf("%s (%s)", b.region, b.url)
}

// resolve finds the brokers of f.
func (f *brokerFlags) resolve(ctx context.Context, a *app) (brokers, error) {
	if f.nats != "" && f.region != "" {
		return brokers{}, usagef("--nats and --region are mutually exclusive")
	}
	if f.nats != "" {
		as, err := a.credentials()
		return brokers{url: f.nats, credentials: as}, err
	}
	found, err := f.lookUp(ctx, a)
	if errors.Is(err, api.ErrForbidden) {
		return brokers{}, fmt.Errorf("%w\n  %s", err, hintNATS)
	}
	return found, err
}

// lookUp asks the admin API for the brokers of f.
func (f *brokerFlags) lookUp(ctx context.Context, a *app) (brokers, error) {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return brokers{}, err
	}
	st, err := fetchLogs(ctx, d, api.ScopeAll, requestTimeout)
	if err != nil {
		return brokers{}, err
	}
	name := st.Region
	if f.region != "" {
		name = geo.Region(f.region)
	}
	return d.brokers(&st, name)
}

// brokers returns the addresses of a region's brokers, and the credentials for them.
func (d *deployment) brokers(st *api.Status, name geo.Region) (brokers, error) {
	found, err := brokersOf(st, name)
	found.credentials = d.credentials
	if found.plaintext && strings.HasPrefix(d.node.URL(), "http:") {
		found.secure = nil // the TLS variables are for another deployment, and nats.go would require TLS
	}
	for _, r := range st.Regions {
		for _, n := range r.Nodes {
			if n.Admin != "" {
				found.admins = append(found.admins, n.Admin)
			}
		}
	}
	return found, err
}

// resolveAgain repeats resolve through any known node, because the original one may be down too.
func (f *brokerFlags) resolveAgain(ctx context.Context, a *app, before brokers) (brokers, error) {
	if before.region == "" {
		return before, nil
	}
	next := *f
	next.region = string(before.region)
	found, err := next.resolve(ctx, a)
	if err == nil || len(before.admins) == 0 {
		return found, err
	}
	next.connectionFlags = connectionFlags{admin: strings.Join(before.admins, ",")}
	return next.resolve(ctx, a)
}

// brokersOf returns the addresses of a region's brokers, preferring reachable ones. With a master and slaves, it
// returns only the master's.
func brokersOf(st *api.Status, name geo.Region) (brokers, error) {
	region, err := regionOf(st, name)
	if err != nil {
		return brokers{}, err
	}
	master := masterOf(st, name)
	var reachable, unreachable []string
	plaintext := true
	for _, n := range region.Nodes {
		plaintext = plaintext && isPlaintext(st, n)
		switch {
		case n.NATS == "", master != "" && n.Name != master:
		case n.Answering:
			reachable = append(reachable, n.NATS)
		default:
			unreachable = append(unreachable, n.NATS)
		}
	}
	if len(reachable) == 0 {
		reachable = unreachable
	}
	if len(reachable) == 0 {
		return brokers{}, unreachableError(st, &region)
	}
	return brokers{url: strings.Join(reachable, ","), region: name, plaintext: plaintext, regionStatus: region.Standing}, nil
}

// isPlaintext reports whether a node has no certificate. The URL is not enough: a node with optional TLS also
// advertises http.
func isPlaintext(st *api.Status, n api.Node) bool {
	return strings.HasPrefix(n.Admin, "http:") && !slices.ContainsFunc(st.Certificates, func(c api.Certificate) bool { return c.Region == n.Region && c.Node == n.Name })
}

// drainedError returns an error with advice if the region is draining or drained.
func (b brokers) drainedError() error {
	if s := b.regionStatus; s.State == states.Draining || s.State == states.Drained {
		return fmt.Errorf("%s; publish in another region with --region, or fail back: geomq failback %s", s, b.region)
	}
	return nil
}

// unreachableError suggests alternatives to a region that has no known broker.
func unreachableError(st *api.Status, region *api.Region) error {
	failover := ""
	if by := region.Standing.StandIn; by != "" && by != region.Name {
		failover = fmt.Sprintf(", %s has taken over", by)
	}
	var others []string
	for _, r := range st.Regions {
		if r.State == api.RegionUp {
			others = append(others, string(r.Name))
		}
	}
	return fmt.Errorf("%s %w%s; start its nodes, or pick another one with --region (%s)", region.Name, errRegionUnreachable, failover, strings.Join(others, ", "))
}

// masterOf returns the master of a region with a master and slaves, or "" if there is no single known master.
func masterOf(st *api.Status, region geo.Region) string {
	for _, l := range st.Logs {
		if l.Region != region || l.Election == nil {
			continue
		}
		for _, c := range l.Copies {
			if c.Master && !c.Offline {
				return c.Node
			}
		}
	}
	return ""
}

func regionOf(st *api.Status, name geo.Region) (api.Region, error) {
	for _, r := range st.Regions {
		if r.Name == name {
			return r, nil
		}
	}
	return api.Region{}, fmt.Errorf("%w: %q; there are %s", errNoRegion, name, strings.Join(regionNames(st), ", "))
}
