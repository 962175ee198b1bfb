package ledgers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"geomq/client"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/tool/copies"
)

// pageSize is the number of records per request.
const pageSize = 1000

// Ref identifies the ledger of a region, or of one node if each has its own.
type Ref struct {
	region geo.Region
	// node is empty where the region's nodes share the ledger.
	node string
}

// RefOf returns the ledger that holds r.
func RefOf(r api.LedgerRecord) Ref { return Ref{r.Region, r.Node} }

// String is e.g. "us-east/us-east-2".
func (r Ref) String() string {
	if r.node == "" {
		return string(r.region)
	}
	return string(r.region) + "/" + r.node
}

// A Reader reads the ledger of any region or node, as apiclient.Client does.
type Reader interface {
	Ledger(ctx context.Context, region geo.Region, q api.LedgerQuery) (api.LedgerPage, error)
	LedgerEntry(ctx context.Context, region geo.Region, node, id string) (api.LedgerEntry, error)
}

// Set is the ledgers of one region or of all regions.
type Set struct {
	reader    Reader
	regions   []regionLedgers // sorted by name
	oneRegion bool            // the caller has selected the region
}

// Locate returns the ledgers of the region only or, if that is nil, of all regions of st.
func Locate(reader Reader, st *api.Status, only *api.Region) *Set {
	s := &Set{reader: reader, oneRegion: only != nil}
	regions := st.Regions
	if only != nil {
		regions = []api.Region{*only}
	}
	for _, r := range regions {
		s.regions = append(s.regions, regionLedgersOf(st, r))
	}
	slices.SortFunc(s.regions, func(a, b regionLedgers) int { return cmp.Compare(a.region, b.region) })
	return s
}

// Listing holds the records of several ledgers.
type Listing struct {
	Records  []api.LedgerRecord `json:"records"`
	Problems []string           `json:"problems,omitempty"`
}

// Read returns up to limit records of each ledger. An unreachable region is an error if Locate selected only that
// region, and is otherwise listed in Problems.
func (s *Set) Read(ctx context.Context, q api.LedgerQuery, limit int) (Listing, error) {
	var all Listing
	for _, r := range s.regions {
		unread, err := r.read(func(node string) (own bool, err error) {
			q.Node = node
			page, err := s.readOne(ctx, r.region, q, limit)
			if err == nil && page.Problem != "" {
				all.Problems = append(all.Problems, fmt.Sprintf("the ledger of %s: %s", Ref{r.region, page.Node}, page.Problem))
			}
			all.Records = append(all.Records, page.Records...)
			return page.Node != "", err
		})
		switch {
		case err != nil && (s.oneRegion || !errors.Is(err, api.ErrNotReady)):
			return all, fmt.Errorf("the ledger of %s: %w", r.region, err)
		case err != nil:
			all.Problems = append(all.Problems, fmt.Sprintf("the ledger of %s is not shown: %v", r.region, err))
		}
		all.Problems = append(all.Problems, unread...)
	}
	return all, nil
}

// readOne reads up to limit records of one ledger into a single page, whose Problem describes anything that was not
// read.
func (s *Set) readOne(ctx context.Context, region geo.Region, q api.LedgerQuery, limit int) (all api.LedgerPage, err error) {
	q.After = ""
	for {
		q.Limit = min(pageSize, limit-len(all.Records))
		page, err := s.reader.Ledger(ctx, region, q)
		if err != nil {
			return api.LedgerPage{}, err
		}
		all.Node = page.Node
		all.Records = append(all.Records, page.Records...)
		all.Problem = cmp.Or(all.Problem, page.Problem)
		q.After = page.Next
		switch {
		case q.After == "":
			return all, nil
		case len(all.Records) >= limit:
			all.Problem = cmp.Or(all.Problem, fmt.Sprintf("it holds more than the %s shown", client.Thousands(uint64(limit))))
			return all, nil
		}
	}
}

// Find searches the ledgers in turn for a record. If it finds none, the error wraps api.ErrNotFound, or
// api.ErrNotReady if a ledger could not be read.
func (s *Set) Find(ctx context.Context, id string) (api.LedgerEntry, error) {
	var unreachable []string
	for _, r := range s.regions {
		var found *api.LedgerEntry
		unread, err := r.read(func(node string) (own bool, err error) {
			if found != nil {
				return false, nil
			}
			entry, err := s.reader.LedgerEntry(ctx, r.region, node, id)
			if errors.Is(err, api.ErrNotFound) { // another node may have it
				page, err := s.reader.Ledger(ctx, r.region, api.LedgerQuery{Node: node, Limit: 1})
				return page.Node != "", err
			}
			if err == nil {
				found = &entry
			}
			return false, err
		})
		switch {
		case found != nil:
			return *found, nil
		case errors.Is(err, api.ErrNotReady):
			unreachable = append(unreachable, fmt.Sprintf("the ledger of %s is not shown: %v", r.region, err))
		case err != nil:
			return api.LedgerEntry{}, err
		}
		unreachable = append(unreachable, unread...)
	}
	if len(unreachable) > 0 {
		return api.LedgerEntry{}, fmt.Errorf("%w: %s is in no ledger that can be read; %s", api.ErrNotReady, id, strings.Join(unreachable, "; "))
	}
	return api.LedgerEntry{}, fmt.Errorf("%w: %s is in no ledger; see geomq ledger ls", api.ErrNotFound, id)
}

// regionLedgers lists the nodes of a region, each of which may have a ledger.
type regionLedgers struct {
	region geo.Region
	// nodes are reachable, and the others are not.
	nodes, unreachable []string
}

func regionLedgersOf(st *api.Status, region api.Region) regionLedgers {
	r := regionLedgers{region: region.Name}
	for _, n := range region.Nodes {
		if n.Answering {
			r.nodes = append(r.nodes, n.Name)
		} else {
			r.unreachable = append(r.unreachable, n.Name)
		}
	}
	r.unreachable = append(r.unreachable, copies.MissingNodes(st, &region)...)
	return r
}

// read calls each for the region's ledgers. each receives a node, or "" for any, and reports whether that node has its
// own ledger. unread describes the nodes that were unreachable. The error wraps api.ErrNotReady if all were.
func (r regionLedgers) read(each func(node string) (own bool, err error)) (unread []string, err error) {
	candidates := r.nodes
	if len(candidates) == 0 {
		candidates = []string{""} // the response explains why there is no node
	}
	var unreachable error
	read := false
	for _, node := range candidates {
		switch own, err := each(node); {
		case errors.Is(err, api.ErrNotReady):
			unreachable = err
			unread = append(unread, fmt.Sprintf("the ledger of %s is not shown: %v", Ref{r.region, node}, err))
		case err != nil:
			return nil, err
		case !own: // the nodes share one ledger
			return nil, nil
		default:
			read = true
		}
	}
	if !read {
		return nil, unreachable
	}
	for _, node := range r.unreachable {
		unread = append(unread, fmt.Sprintf("the ledger of %s is not shown: the node is unreachable; try again when it is back", Ref{r.region, node}))
	}
	return unread, nil
}
