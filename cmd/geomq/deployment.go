package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/node/dev"
)

const (
	defaultAdmin = "http://127.0.0.1:8300"
	adminEnv     = "GEOMQ_ADMIN"
)

var (
	// errNoDeployment says that no node answered anywhere it was looked for.
	errNoDeployment = errors.New("no geomq node answers")
	// errNoRegion says that the deployment has no region of that name, or none
	// that can be used now.
	errNoRegion = errors.New("no such region")
	// errAway says that no broker of a region is known.
	errAway = errors.New("does not answer")
)

// where is how the command line names a deployment.
type where struct {
	admin string
	dev   string
}

// flags adds --admin and --dev to cmd.
func (w *where) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&w.admin, "admin", "", "admin `URL` of any node; several, parted by commas, are tried in turn")
	cmd.Flags().StringVar(&w.dev, "dev", "", "use the \"geomq dev\" that keeps its data in `DIR`")
}

// endpoint is an address at which a node may answer.
type endpoint struct {
	url string
	// region is the node's, where it is known beforehand.
	region geo.Region
}

// deployment is a deployment of which one node has been found.
type deployment struct {
	credentials
	node *admin.Client
	// next are the addresses to go on at where the node is gone.
	next []endpoint
}

// find looks for a node that answers.
func (a *app) find(ctx context.Context, w where) (*deployment, error) {
	endpoints, err := a.endpoints(w)
	if err != nil {
		return nil, err
	}
	as, err := a.credentials()
	if err != nil {
		return nil, err
	}
	if len(endpoints) == 1 { // the question itself will show whether it answers
		return open(endpoints[0].url, as)
	}
	var tried []string
	var refused []error
	for i, d := range endpoints {
		found, err := open(d.url, as)
		if err != nil {
			return nil, err
		}
		answers, err := found.answers(ctx, d.region)
		if answers {
			found.next = endpoints[i+1:]
			return found, nil
		}
		if certs.Refused(err) || errors.Is(err, admin.ErrForbidden) {
			refused = append(refused, err)
		}
		tried = append(tried, d.url)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if len(refused) > 0 { // they are there: another start wouldn't help
		return nil, errors.Join(refused...)
	}
	return nil, fmt.Errorf("%w at %s; start one with: geomq dev, or name one with --admin", errNoDeployment, strings.Join(tried, ", "))
}

func open(url string, as credentials) (*deployment, error) {
	node, err := as.login.Client(url, as.secure)
	if err != nil {
		return nil, &usageError{err}
	}
	return &deployment{node: node, credentials: as}, nil
}

// answers tells whether a node of that region answers there; any will do where
// region is empty. A folder may hold the addresses of a deployment that is gone,
// at which another one may have started.
func (d *deployment) answers(ctx context.Context, region geo.Region) (bool, error) {
	st, err := ask(ctx, d, admin.ScopeLocal, probeTimeout)
	return err == nil && (region == "" || st.Region == region), err
}

// endpoints lists where to look, in the order in which the root's help names them.
func (a *app) endpoints(w where) ([]endpoint, error) {
	switch {
	case w.admin != "" && w.dev != "":
		return nil, usagef("--admin and --dev name two deployments; leave one of them out")
	case w.admin != "":
		return named(w.admin), nil
	case w.dev != "":
		return readDevFile(w.dev)
	}
	if fromEnv, _ := a.lookup(adminEnv); fromEnv != "" {
		return named(fromEnv), nil
	}
	var endpoints []endpoint
	if dir, err := a.devData(); err == nil {
		endpoints, _ = readDevFile(dir) // that none is running is no mistake here
	}
	return append(endpoints, endpoint{url: defaultAdmin}), nil
}

// named reads a list of URLs.
func named(list string) []endpoint {
	var endpoints []endpoint
	for url := range strings.SplitSeq(list, ",") {
		if url = strings.TrimSpace(url); url != "" {
			endpoints = append(endpoints, endpoint{url: url})
		}
	}
	if endpoints == nil {
		endpoints = []endpoint{{url: defaultAdmin}}
	}
	return endpoints
}

// readDevFile lists the regions of the `geomq dev` that keeps its data in dir.
func readDevFile(dir string) ([]endpoint, error) {
	path := dev.AddressesFile(dir)
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("no running geomq dev is known in %s: %w; start it with: geomq dev --data %s", dir, err, dir)
	}
	var file dev.Addresses
	if err := json.Unmarshal(text, &file); err != nil {
		return nil, fmt.Errorf("%s can't be read: %w; start geomq dev again", path, err)
	}
	var endpoints []endpoint
	for _, r := range file.Regions {
		endpoints = append(endpoints, endpoint{url: r.Admin, region: r.Name})
	}
	if len(endpoints) == 0 {
		return nil, fmt.Errorf("%s names no region; start geomq dev again", path)
	}
	return endpoints, nil
}
