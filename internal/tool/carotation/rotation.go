package carotation

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/admin/api"
	"geomq/internal/tool/copies"
)

// The steps, in order.
const (
	StepTrust  = "trust"
	StepIssue  = "issue"
	StepFinish = "finish"
)

// Rotation runs the steps on the files of a Replacement.
type Rotation struct {
	*certs.Replacement
	// Life is the validity of the new certificates.
	Life time.Duration
	// Status returns the status of all nodes. If it is nil, the running nodes and gateways are not checked.
	Status func(context.Context) (api.Status, error)
	// Command returns the command line that runs a step.
	Command func(step string) string
}

// Run runs one of the three steps. It returns lines for the operator: the files to copy, and what to do next.
func (r *Rotation) Run(ctx context.Context, step string) ([]string, error) {
	if step != StepTrust && r.Phase() == certs.NotStarted {
		return nil, tooEarly(step, "no new CA exists yet", "run "+r.Command(StepTrust))
	}
	switch step {
	case StepTrust:
		return r.trust()
	case StepIssue:
		return r.issue(ctx)
	}
	return r.finish(ctx)
}

func (r *Rotation) trust() ([]string, error) {
	files, err := r.Trust()
	if err != nil {
		return nil, fmt.Errorf("%w; repeat the command to continue", err)
	}
	return append(files,
		"These files have both CAs. Copy each to its machine, and give one to every application.",
		"Then run: "+r.Command(StepIssue)), nil
}

func (r *Rotation) issue(ctx context.Context) ([]string, error) {
	untrusting, err := r.Untrusting()
	if err != nil {
		return nil, err
	}
	if len(untrusting) > 0 {
		return nil, tooEarly(StepIssue, "the new CA is missing from "+strings.Join(untrusting, ", "), "run "+r.Command(r.lastTrustStep()))
	}
	_, next := r.Fingerprints()
	err = r.checkRunning(ctx, StepIssue, "the new CA is not trusted by", "copy the CA files to their machines",
		func(a certs.Authorities) bool { return a.Trusts(next) })
	if err != nil {
		return nil, err
	}
	files, err := r.Issue(r.Life)
	if err != nil {
		return nil, fmt.Errorf("%w; repeat the command to continue", err)
	}
	return append(files,
		"These certificates are from the new CA, and their keys are unchanged. Copy each to its machine or application.",
		"Then run: "+r.Command(StepFinish)), nil
}

// lastTrustStep returns the step that brings CA files up to date. After finish, trust would start another replacement.
func (r *Rotation) lastTrustStep() string {
	if r.Phase() == certs.Finished {
		return StepFinish
	}
	return StepTrust
}

func (r *Rotation) finish(ctx context.Context) ([]string, error) {
	if r.Phase() == certs.Trusting {
		return nil, tooEarly(StepFinish, "the new CA has issued no certificates yet", "run "+r.Command(StepIssue))
	}
	outdated, err := r.Outdated()
	if err != nil {
		return nil, err
	}
	if len(outdated) > 0 && r.Phase() == certs.Issuing {
		return nil, tooEarly(StepFinish, "the old CA has issued "+strings.Join(outdated, ", "), "run "+r.Command(StepIssue))
	}
	old, _ := r.Fingerprints()
	err = r.checkRunning(ctx, StepFinish, "a certificate from the old CA is still used by", "copy the new certificates to their machines",
		func(a certs.Authorities) bool { return a.Issuer != old })
	if err != nil {
		return nil, err
	}
	files, err := r.Finish()
	if err != nil {
		return nil, fmt.Errorf("%w; repeat the command to continue", err)
	}
	return append(files,
		"These files no longer have the old CA. Copy each to its machine, and give one to every application.",
		"Open connections are kept. If the old CA was compromised, also restart the nodes, one at a time."), nil
}

// checkRunning refuses a step unless all nodes and gateways report that they are ready for it.
func (r *Rotation) checkRunning(ctx context.Context, step, problem, remedy string, ready func(certs.Authorities) bool) error {
	const unchecked = "if you have checked their files yourself, add --force"
	if r.Status == nil {
		return nil
	}
	st, err := r.Status(ctx)
	if err != nil {
		return tooEarly(step, fmt.Sprintf("the running nodes cannot be checked: %v", err), "set GEOMQ_ADMIN as for geomq status, or, "+unchecked)
	}
	var behind, unknown []string
	for name, loaded := range loadedAuthorities(&st) {
		switch {
		case loaded.Trusted == "":
			unknown = append(unknown, name)
		case !ready(loaded):
			behind = append(behind, name)
		}
	}
	slices.Sort(behind)
	slices.Sort(unknown)
	switch {
	case len(behind) > 0:
		return tooEarly(step, problem+" "+strings.Join(behind, ", "), remedy+", and repeat the command")
	case len(unknown) > 0:
		return tooEarly(step, "the CAs of "+strings.Join(unknown, ", ")+" are unknown",
			"start what is down; "+unchecked)
	}
	return nil
}

// loadedAuthorities returns the CAs of each node and standalone gateway, by a name for the operator. Those that have not
// reported any have the zero value, like a region or a witness without a known node.
func loadedAuthorities(st *api.Status) map[string]certs.Authorities {
	all := map[string]certs.Authorities{}
	nodeName := func(region geo.Region, node string) string { return fmt.Sprintf("node %s/%s", region, node) }
	var sites []geo.Region
	for i := range st.Regions {
		region := &st.Regions[i]
		if !region.Configured {
			continue
		}
		sites = append(sites, region.Name)
		for _, node := range region.Nodes {
			all[nodeName(region.Name, node.Name)] = certs.Authorities{}
		}
		for _, node := range copies.MissingNodes(st, region) {
			all[nodeName(region.Name, node)] = certs.Authorities{}
		}
	}
	for _, witness := range st.Witnesses {
		sites = append(sites, witness.Name)
	}
	for _, c := range st.Certificates {
		all[nodeName(c.Region, c.Node)] = c.Authorities
		sites = slices.DeleteFunc(sites, func(site geo.Region) bool { return site == c.Region })
	}
	for _, site := range sites {
		all["the nodes of "+string(site)] = certs.Authorities{}
	}
	for _, g := range st.Gateways {
		if g.Node == "" {
			all[gatewayName(g)] = g.Authorities
		}
	}
	return all
}

func gatewayName(g api.Gateway) string {
	name := "gateway " + g.Address
	if g.Loopback() && !net.ParseIP(g.Host).IsLoopback() {
		name += " on " + g.Host
	}
	// Nodes remember a gateway for an hour after it has stopped.
	if silent := time.Duration(g.SilentSeconds) * time.Second; silent > 10*time.Second {
		name += fmt.Sprintf(" (silent for %s; if it is retired, add --force)", silent)
	}
	return name
}

func tooEarly(step, reason, remedy string) error {
	return fmt.Errorf("the step %q is refused, and %w: %s; %s", step, ErrTooEarly, reason, remedy)
}
