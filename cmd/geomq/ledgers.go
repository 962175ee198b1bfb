package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"geomq/admin"
	"geomq/geo"
)

// ledgerRef identifies the ledger of a region, or of one node if each has its own.
type shelf struct {
	region geo.Region
	// node is empty where the region's nodes share the ledger.
	node string
}

func shelfOf(r admin.LedgerRecord) shelf { return shelf{r.Region, r.Node} }

// String is e.g. "us-east/us-east-2".
func (s shelf) String() string {
	if s.node == "" {
		return string(s.region)
	}
	return string(s.region) + "/" + s.node
}

// regionLedgers lists the nodes of a region, each of which may have a ledger.
type stack struct {
	region geo.Region
	// nodes are reachable, and the others are not.
	nodes, silent []string
}

// locateLedgers returns the nodes of region, or of all regions if it is empty.
func stacks(ctx context.Context, d *deployment, region string) ([]stack, error) {
	st, err := ask(ctx, d, admin.ScopeAll, askTimeout)
	if err != nil {
		return nil, err
	}
	regions := st.Regions
	if region != "" {
		r, err := regionOf(&st, geo.Region(region))
		if err != nil {
			return nil, err
		}
		regions = []admin.Region{r}
	}
	var all []stack
	for _, r := range regions {
		all = append(all, stackOf(&st, r))
	}
	slices.SortFunc(all, func(a, b stack) int { return strings.Compare(string(a.region), string(b.region)) })
	return all, nil
}

// regionLedgersOf also finds nodes that gossip no longer lists, through their offline copies.
func stackOf(st *admin.Status, r admin.Region) stack {
	s := stack{region: r.Name}
	for _, n := range r.Nodes {
		if n.Answering {
			s.nodes = append(s.nodes, n.Name)
		} else {
			s.silent = append(s.silent, n.Name)
		}
	}
	for _, l := range st.Logs {
		for _, c := range l.Copies {
			if l.Region == r.Name && c.Offline && !slices.Contains(s.nodes, c.Node) && !slices.Contains(s.silent, c.Node) {
				s.silent = append(s.silent, c.Node)
			}
		}
	}
	return s
}

// read calls each for the region's ledgers. each receives a node, or "" for any, and reports whether that node has its
// own ledger. unread describes the nodes that were unreachable. The error wraps admin.ErrNotReady if all were.
func (s stack) read(each func(node string) (own bool, err error)) (unread []string, err error) {
	asked := s.nodes
	if len(asked) == 0 {
		asked = []string{""} // the response explains why there is no node
	}
	var silent error
	read := false
	for _, node := range asked {
		switch own, err := each(node); {
		case errors.Is(err, admin.ErrNotReady):
			silent = err
			unread = append(unread, fmt.Sprintf("the ledger of %s is not shown: %v", shelf{s.region, node}, err))
		case err != nil:
			return nil, err
		case !own: // the nodes share one ledger
			return nil, nil
		default:
			read = true
		}
	}
	if !read {
		return nil, silent
	}
	for _, node := range s.silent {
		unread = append(unread, fmt.Sprintf("the ledger of %s is not shown: the node is unreachable; try again when it is back", shelf{s.region, node}))
	}
	return unread, nil
}
