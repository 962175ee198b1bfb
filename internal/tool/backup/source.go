package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"geomq/geo"
	"geomq/geo/saved"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// Source reads from a running region.
type Source interface {
	// Region describes the region, including the streams on all of its nodes.
	Region(context.Context) (saved.Region, error)
	// Stream returns the current state of a stream. The error wraps api.ErrNotFound if it was deleted.
	Stream(ctx context.Context, s saved.Stream) (saved.Stream, error)
	// Messages returns the messages in r, in internal/node/operations/export format.
	Messages(ctx context.Context, s saved.Stream, r geo.Range) (io.ReadCloser, error)
}

// Nodes is a Source that reads a region through the admin API of any node in the deployment.
type Nodes struct {
	Client *apiclient.Client
	Name   geo.Region // defaults to the region of the Client's node

	at map[string]string // node name, by stream
}

// Region implements Source. If several nodes have a stream, it uses the most advanced copy.
func (n *Nodes) Region(ctx context.Context) (region saved.Region, err error) {
	st, err := n.Client.Status(ctx, api.ScopeLocal)
	if err != nil {
		return region, err
	}
	if n.Name == "" {
		n.Name = st.Region
	}
	var nodes []string
	for _, r := range st.Regions {
		for _, node := range r.Nodes {
			if r.Name == n.Name {
				nodes = append(nodes, node.Name)
			}
		}
	}
	if len(nodes) == 0 {
		nodes = []string{""} // the server's error then lists the known regions
	}
	n.at = map[string]string{}
	var failed []error
	var ledgers []saved.Stream // of the slaves
	away := ""
	for _, node := range nodes {
		one, err := n.Client.Saved(ctx, api.SavedQuery{Region: n.Name, Node: node})
		switch {
		case err != nil:
			failed = append(failed, err)
		case one.Slave != "":
			away = one.Slave
			ledgers = append(ledgers, one.Streams...)
		default:
			region = n.add(region, one)
		}
	}
	if len(failed) > 0 { // streams stored only on a failed node would be missing
		return region, fmt.Errorf("a backup needs all nodes of %s: %w", n.Name, errors.Join(failed...))
	}
	if region.Region == "" {
		return region, fmt.Errorf("%s currently has no master (%s): try again in a few seconds", n.Name, away)
	}
	for _, s := range ledgers {
		n.at[s.String()] = s.Slave
	}
	region.Streams = append(region.Streams, ledgers...)
	return region, nil
}

func (n *Nodes) add(all, one saved.Region) saved.Region {
	if all.Region == "" {
		all = one
		all.Streams = nil
	}
	for _, s := range one.Streams {
		at := slices.IndexFunc(all.Streams, func(t saved.Stream) bool { return t.String() == s.String() })
		switch {
		case at < 0:
			all.Streams = append(all.Streams, s)
		case all.Streams[at].Last >= s.Last:
			continue
		default:
			all.Streams[at] = s
		}
		n.at[s.String()] = one.Node
	}
	return all
}

func (n *Nodes) query(s saved.Stream, r geo.Range) api.SavedQuery {
	return api.SavedQuery{Region: n.Name, Node: n.at[s.String()], Team: s.Team, Stream: s.Name, Range: r}
}

// Stream implements Source.
func (n *Nodes) Stream(ctx context.Context, s saved.Stream) (saved.Stream, error) {
	now, err := n.Client.SavedStream(ctx, n.query(s, geo.Range{}))
	now.Slave = s.Slave
	return now, err
}

// Messages implements Source.
func (n *Nodes) Messages(ctx context.Context, s saved.Stream, r geo.Range) (io.ReadCloser, error) {
	return n.Client.SavedMessages(ctx, n.query(s, r))
}
