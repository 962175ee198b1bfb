package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/tool/dev"
)

const (
	defaultAdmin = "http://127.0.0.1:8300"
	adminEnv     = "GEOMQ_ADMIN"
)

var (
	// errNoDeployment means that no node responded at any address.
	errNoDeployment = errors.New("no geomq node is reachable")
	// errNoRegion means that the deployment has no usable region of that name.
	errNoRegion = errors.New("no such region")
	// errRegionUnreachable means that no broker of a region is known.
	errRegionUnreachable = errors.New("is unreachable")
)

// connectionFlags select a deployment.
type connectionFlags struct {
	admin string
	dev   string
}

// flags adds --admin and --dev to cmd.
func (f *connectionFlags) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.admin, "admin", "", "admin `URL` of any node, or a comma-separated list to try in order")
	cmd.Flags().StringVar(&f.dev, "dev", "", "use the \"geomq dev\" deployment whose data is in `DIR`")
}

// endpoint is the admin address of a node.
type endpoint struct {
	url string
	// region is the node's expected region, if known.
	region geo.Region
}

// deployment is a connection to one node of a deployment.
type deployment struct {
	credentials
	node *apiclient.Client
	// next are the addresses to fail over to.
	next []endpoint
}

// find connects to the first reachable node.
func (a *app) find(ctx context.Context, w connectionFlags) (*deployment, error) {
	endpoints, err := a.endpoints(w)
	if err != nil {
		return nil, err
	}
	creds, err := a.credentials()
	if err != nil {
		return nil, err
	}
	if len(endpoints) == 1 { // no probe needed: the request itself will fail if the node is down
		return open(endpoints[0].url, creds)
	}
	var tried []string
	var refused []error
	for i, d := range endpoints {
		found, err := open(d.url, creds)
		if err != nil {
			return nil, err
		}
		probe, err := found.probe(ctx, d.region)
		if probe {
			found.next = endpoints[i+1:]
			return found, nil
		}
		if certs.Refused(err) || errors.Is(err, api.ErrForbidden) {
			refused = append(refused, err)
		}
		tried = append(tried, d.url)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if len(refused) > 0 { // the nodes are running, so do not suggest starting one
		return nil, errors.Join(refused...)
	}
	if strings.HasPrefix(tried[0], "https://") { // geomq dev has no TLS
		return nil, fmt.Errorf("%w at %s; start the nodes, or check these addresses and the network", errNoDeployment, strings.Join(tried, ", "))
	}
	return nil, fmt.Errorf("%w at %s; start one with: geomq dev, or specify one with --admin", errNoDeployment, strings.Join(tried, ", "))
}

func open(url string, creds credentials) (*deployment, error) {
	node, err := creds.login.Client(url, creds.secure)
	if err != nil {
		return nil, &usageError{err}
	}
	return &deployment{node: node, credentials: creds}, nil
}

// probe reports whether a node of the given region responds. An empty region matches any. The region is checked because
// dev.json may be stale, and another deployment may be using its addresses.
func (d *deployment) probe(ctx context.Context, region geo.Region) (bool, error) {
	st, err := fetchLogs(ctx, d, api.ScopeLocal, probeTimeout)
	return err == nil && (region == "" || st.Region == region), err
}

// endpoints returns the addresses to try, in the order documented in the root command's help.
func (a *app) endpoints(w connectionFlags) ([]endpoint, error) {
	switch {
	case w.admin != "" && w.dev != "":
		return nil, usagef("--admin and --dev are mutually exclusive")
	case w.admin != "":
		return parseEndpoints(w.admin), nil
	case w.dev != "":
		return readDevFile(w.dev)
	}
	if fromEnv, _ := a.lookup(adminEnv); fromEnv != "" {
		return parseEndpoints(fromEnv), nil
	}
	var endpoints []endpoint
	if dir, err := a.devData(); err == nil {
		endpoints, _ = readDevFile(dir) // geomq dev need not be running
	}
	return append(endpoints, endpoint{url: a.localAdmin()}), nil
}

// parseEndpoints parses a comma-separated list of URLs.
func parseEndpoints(list string) []endpoint {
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
		return nil, fmt.Errorf("no running geomq dev found in %s: %w; start it with: geomq dev --data %s", dir, err, dir)
	}
	var file dev.Addresses
	if err := json.Unmarshal(text, &file); err != nil {
		return nil, fmt.Errorf("%s can't be read: %w; restart geomq dev", path, err)
	}
	var endpoints []endpoint
	for _, r := range file.Regions {
		endpoints = append(endpoints, endpoint{url: r.Admin, region: r.Name})
	}
	if len(endpoints) == 0 {
		return nil, fmt.Errorf("%s lists no regions; restart geomq dev", path)
	}
	return endpoints, nil
}
