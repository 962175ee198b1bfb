package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/saved"
)

// Source is a region that works.
type Source interface {
	// Region is what the region has, with the streams that lie at any of its nodes.
	Region(context.Context) (saved.Region, error)
	// Stream is all that is known of one of them now; the error wraps admin.ErrNotFound where it is gone.
	Stream(ctx context.Context, s saved.Stream) (saved.Stream, error)
	// Messages are those of a stretch, to be read by package mirror/frames.
	Messages(ctx context.Context, s saved.Stream, r geo.Range) (io.ReadCloser, error)
}

// Nodes is a region that any node of its deployment leads to.
type Nodes struct {
	Client *admin.Client
	Name   geo.Region // empty: that of the Client's node

	at map[string]string // the node that has a stream
}

// Region implements Source. Of a stream that several nodes have, that counts which has come furthest.
func (n *Nodes) Region(ctx context.Context) (region saved.Region, err error) {
	st, err := n.Client.Status(ctx, admin.ScopeLocal)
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
		nodes = []string{""} // the answer says what there is instead
	}
	n.at = map[string]string{}
	var failed []error
	away := ""
	for _, node := range nodes {
		one, err := n.Client.Saved(ctx, admin.SavedQuery{Region: n.Name, Node: node})
		switch {
		case err != nil:
			failed = append(failed, err)
		case one.Slave != "":
			away = one.Slave
		default:
			region = n.add(region, one)
		}
	}
	if len(failed) > 0 { // what it alone has would be missing
		return region, fmt.Errorf("a backup needs all nodes of %s: %w", n.Name, errors.Join(failed...))
	}
	if region.Region == "" {
		return region, fmt.Errorf("no node of %s is its master now (%s): try again in some seconds", n.Name, away)
	}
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

func (n *Nodes) query(s saved.Stream, r geo.Range) admin.SavedQuery {
	return admin.SavedQuery{Region: n.Name, Node: n.at[s.String()], Team: s.Team, Stream: s.Name, Range: r}
}

// Stream implements Source.
func (n *Nodes) Stream(ctx context.Context, s saved.Stream) (saved.Stream, error) {
	return n.Client.SavedStream(ctx, n.query(s, geo.Range{}))
}

// Messages implements Source.
func (n *Nodes) Messages(ctx context.Context, s saved.Stream, r geo.Range) (io.ReadCloser, error) {
	return n.Client.SavedMessages(ctx, n.query(s, r))
}
