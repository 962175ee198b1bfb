package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

var errNoStatus = errors.New("no node responds")

// Nodes is the admin API of a deployment.
type Nodes interface {
	// Status returns the status of all nodes.
	Status(ctx context.Context) (api.Status, error)
	// Ready returns an error unless the node at that URL is ready itself. Its pod is also ready while its region has failed over.
	Ready(ctx context.Context, url string) error
	// Drain blocks until another region has taken over.
	Drain(ctx context.Context, region geo.Region) error
}

func (r *Rollout) status(ctx context.Context) (*api.Status, error) {
	st, err := r.Nodes.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoStatus, err)
	}
	return &st, nil
}

// regionIn returns a region of a status, or the zero value.
func regionIn(st *api.Status, name string) api.Region {
	for _, region := range st.Regions {
		if string(region.Name) == name {
			return region
		}
	}
	return api.Region{}
}

// checkInSync returns an error unless all brokers of a region are ready, and all their copies are in sync.
func (r *Rollout) checkInSync(ctx context.Context, of *region) error {
	st, err := r.status(ctx)
	if err != nil {
		return err
	}
	nodes := regionIn(st, of.name).Nodes
	for _, p := range of.pods {
		at := slices.IndexFunc(nodes, func(n api.Node) bool { return n.Name == p.Metadata.Name && n.Answering })
		if at < 0 {
			return fmt.Errorf("%s does not respond", p.Metadata.Name)
		}
		if err := r.Nodes.Ready(ctx, nodes[at].Admin); err != nil {
			return fmt.Errorf("%s is not ready: %w", p.Metadata.Name, err)
		}
	}
	for _, log := range st.Logs {
		if string(log.Region) != of.name {
			continue
		}
		if log.Unknown {
			return fmt.Errorf("no broker reports on %s", log.Stream)
		}
		for _, c := range log.Copies {
			if !c.InSync || c.Offline {
				return fmt.Errorf("the copy of %s on %s is not in sync", log.Stream, c.Node)
			}
		}
	}
	return nil
}

// checkUp returns an error unless a region is up, or is a witness.
func (r *Rollout) checkUp(ctx context.Context, name string) error {
	st, err := r.status(ctx)
	if err != nil {
		return err
	}
	if regionIn(st, name).Standing.State == states.Up || api.IsWitness(st, geo.Region(name)) {
		return nil
	}
	return fmt.Errorf("%s has not failed back; if that is manual, run geomq failback %s", name, name)
}

// drain returns nil once a region has failed over, or if it is the only one. It begins only while all others are up, so
// that separate releases cannot take two regions down together.
func (r *Rollout) drain(ctx context.Context, name string) error {
	st, err := r.status(ctx)
	if err != nil {
		return err
	}
	regions := slices.DeleteFunc(slices.Clone(st.Regions), func(region api.Region) bool { return !region.Configured })
	state := regionIn(st, name).Standing.State
	if len(regions) == 1 || state == states.Drained || state == states.Down {
		return nil
	}
	for _, region := range regions {
		if region.Standing.State != states.Up {
			return fmt.Errorf("%s cannot be drained while %s is %s", name, region.Name, region.Standing.State)
		}
	}
	r.Notify("draining %s", name)
	return r.Nodes.Drain(ctx, geo.Region(name))
}
