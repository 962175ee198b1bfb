package admin

import (
	"context"
	"fmt"
	"net/http"

	"geomq/geo"
	"geomq/geo/users"
)

// PromoteOrder is a person's word that a node may become its region's master without the
// votes of others, which can't be asked.
type PromoteOrder struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	// Without are the voters to do without.
	Without []string `json:"without"`
	// Stopped says that the person has made sure that these serve nobody. It is needed
	// where they could be a majority.
	Stopped bool   `json:"stopped,omitempty"`
	Reason  string `json:"reason"`
	DryRun  bool   `json:"dry_run,omitempty"`
}

const verbPromote = "region promote"

// Verb implements Order.
func (PromoteOrder) Verb() string { return verbPromote }

// Dry implements Order.
func (o PromoteOrder) Dry() bool { return o.DryRun }

// In implements Order: the region named.
func (o PromoteOrder) In() (geo.Region, error) {
	if o.Node == "" || len(o.Without) == 0 || o.Reason == "" {
		return "", fmt.Errorf("%w: name the node, the voters to do without, and a reason", ErrBadRequest)
	}
	return o.Region, checkRegion(o.Region)
}

// Promoter is what an Operator also is where a region's nodes elect their master. Errors are
// those of Operator.
type Promoter interface {
	Promote(ctx context.Context, order PromoteOrder, report Report) (Outcome, error)
}

func servePromote(s *Server, needed users.Role) http.HandlerFunc {
	return serveOrder(s, needed, func(o Operator, ctx context.Context, order PromoteOrder, report Report) (Outcome, error) {
		p, ok := o.(Promoter)
		if !ok {
			return Outcome{}, fmt.Errorf("%w: the nodes of %s elect no master", ErrRefused, order.Region)
		}
		return p.Promote(ctx, order, report)
	})
}
