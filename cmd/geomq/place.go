package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
)

// place is how the command line names the brokers to talk to: a URL, or a region
// of a deployment.
type place struct {
	where
	region string
	nats   string
}

func (p *place) flags(a *app, cmd *cobra.Command) {
	p.where.flags(cmd)
	cmd.Flags().StringVar(&p.region, "region", "", "region to talk to (default: that of the node that answers)")
	cmd.Flags().StringVar(&p.nats, "nats", "", "NATS `URL` of the brokers, instead of asking a deployment for it")
	a.completeFlag(cmd, "region", &p.where, regionNames)
}

// brokers is where a region's brokers answer.
type brokers struct {
	url string
	// region is empty where the URL was given.
	region geo.Region
	// clear says that none of them speaks TLS.
	clear bool
	credentials
	// standing is what is decided about the region.
	standing states.Standing
	admins   []string // of all nodes that the deployment has told of
}

func (b brokers) String() string {
	if b.region == "" {
		return b.url
	}
	return fmt.Sprintf("%s (%s)", b.region, b.url)
}

// resolve finds the brokers of p.
func (p *place) resolve(ctx context.Context, a *app) (brokers, error) {
	if p.nats != "" && p.region != "" {
		return brokers{}, usagef("--nats and --region both name brokers; leave one of them out")
	}
	if p.nats != "" {
		as, err := a.credentials()
		return brokers{url: p.nats, credentials: as}, err
	}
	d, err := a.find(ctx, p.where)
	if err != nil {
		return brokers{}, err
	}
	st, err := ask(ctx, d, admin.ScopeAll, askTimeout)
	if err != nil {
		return brokers{}, err
	}
	name := st.Region
	if p.region != "" {
		name = geo.Region(p.region)
	}
	found, err := brokersOf(&st, name)
	if found.credentials = d.credentials; found.clear && strings.HasPrefix(d.node.URL(), "http:") {
		found.secure = nil // the variables are for another deployment, and nats.go would insist on TLS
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

// again finds the brokers anew that resolve has found, by way of any node that it has
// heard of: the one that was asked first may be gone, too.
func (p *place) again(ctx context.Context, a *app, before brokers) (brokers, error) {
	if before.region == "" {
		return before, nil
	}
	next := *p
	next.region = string(before.region)
	found, err := next.resolve(ctx, a)
	if err == nil || len(before.admins) == 0 {
		return found, err
	}
	next.where = where{admin: strings.Join(before.admins, ",")}
	return next.resolve(ctx, a)
}

// brokersOf picks the addresses of a region out of st, those of nodes that
// answer where there are any. Of a master and its slaves it is the master's.
func brokersOf(st *admin.Status, name geo.Region) (brokers, error) {
	region, err := regionOf(st, name)
	if err != nil {
		return brokers{}, err
	}
	master := masterOf(st, name)
	var answering, silent []string
	clear := true
	for _, n := range region.Nodes {
		clear = clear && speaksClear(st, n)
		switch {
		case n.NATS == "", master != "" && n.Name != master:
		case n.Answering:
			answering = append(answering, n.NATS)
		default:
			silent = append(silent, n.NATS)
		}
	}
	if len(answering) == 0 {
		answering = silent
	}
	if len(answering) == 0 {
		return brokers{}, awayError(st, &region)
	}
	return brokers{url: strings.Join(answering, ","), region: name, clear: clear, standing: region.Standing}, nil
}

// speaksClear tells whether a node has no certificate. One whose TLS is optional says http, too.
func speaksClear(st *admin.Status, n admin.Node) bool {
	return strings.HasPrefix(n.Admin, "http:") && !slices.ContainsFunc(st.Certificates, func(c admin.Certificate) bool { return c.Region == n.Region && c.Node == n.Name })
}

// shut says that an order has closed the region's logs to producers, and what to do; else nil.
func (b brokers) shut() error {
	if s := b.standing; s.State == states.Draining || s.State == states.Drained {
		return fmt.Errorf("%s; publish in another region with --region, or bring its work home: geomq failback %s", s, b.region)
	}
	return nil
}

// awayError says where to go instead of a region of which no broker is known.
func awayError(st *admin.Status, region *admin.Region) error {
	does := ""
	if by := region.Standing.StandIn; by != "" && by != region.Name {
		does = fmt.Sprintf(", %s does its work", by)
	}
	var others []string
	for _, r := range st.Regions {
		if r.State == admin.RegionUp {
			others = append(others, string(r.Name))
		}
	}
	return fmt.Errorf("%s %w%s; start its nodes, or pick another one with --region (%s)", region.Name, errAway, does, strings.Join(others, ", "))
}

// masterOf is the node that does all of a region's work, with mode async; empty where
// several do, or none is known.
func masterOf(st *admin.Status, region geo.Region) string {
	for _, l := range st.Logs {
		if l.Region != region || l.Mode != string(configs.ModeAsync) {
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

func regionOf(st *admin.Status, name geo.Region) (admin.Region, error) {
	for _, r := range st.Regions {
		if r.Name == name {
			return r, nil
		}
	}
	return admin.Region{}, fmt.Errorf("%w: %q; there are %s", errNoRegion, name, strings.Join(regionNames(st), ", "))
}
