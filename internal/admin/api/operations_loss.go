package api

import "geomq/geo"

// AcceptLossRequest clears the reports of possible losses that the node knows. It changes no message.
type AcceptLossRequest struct {
	// Region, if set, selects the reports of one region.
	Region geo.Region `json:"region,omitempty"`
	// By is the region that executes the request, or empty for any.
	By     geo.Region `json:"by,omitempty"`
	Reason string     `json:"reason,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (AcceptLossRequest) Verb() string { return "log accept-loss" }

// Dry implements Operation.
func (r AcceptLossRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r AcceptLossRequest) In() (geo.Region, error) {
	for _, region := range []geo.Region{r.Region, r.By} {
		if err := checkRegion(region); region != "" && err != nil {
			return "", err
		}
	}
	return r.By, nil
}
