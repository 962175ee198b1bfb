package main

import (
	"context"
	"slices"
	"time"

	"geomq/geo/certs"
	"geomq/internal/admin/api"
	"geomq/internal/tool/carotation"
)

// caReplacement is one run of geomq cert --replace-ca.
type caReplacement struct {
	app  *app
	path string // the directory of the certificates
	ca   string // the CA's directory
	life time.Duration

	connection connectionFlags
	force      bool // do not ask the running nodes and gateways
}

func (r *caReplacement) run(ctx context.Context, step string) error {
	if !slices.Contains([]string{carotation.StepTrust, carotation.StepIssue, carotation.StepFinish}, step) {
		return usagef("--replace-ca %q: the steps are trust, issue and finish, in this order", step)
	}
	files, err := r.open()
	if err != nil {
		return err
	}
	rotation := carotation.Rotation{Replacement: files, Life: r.life, Command: r.command}
	if !r.force {
		rotation.Status = r.status
	}
	lines, err := rotation.Run(ctx, step)
	if err != nil {
		return err
	}
	return r.app.printLines(lines)
}

func (r *caReplacement) open() (*certs.Replacement, error) {
	files, isDir, err := certificateFiles(r.path)
	if err != nil {
		return nil, err
	}
	if !isDir {
		return nil, usagef("--replace-ca needs a directory, such as the one that geomq init wrote, but %s is a file", r.path)
	}
	if err := checkHasCA(r.ca); err != nil {
		return nil, err
	}
	// geomq cert NAME writes the certificates of applications next to the CA.
	issued, _, err := certificateFiles(r.ca)
	if err != nil {
		return nil, err
	}
	return certs.OpenReplacement(r.ca, append(files, issued...))
}

func (r *caReplacement) status(ctx context.Context) (api.Status, error) {
	d, err := r.app.find(ctx, r.connection)
	if err != nil {
		return api.Status{}, err
	}
	return fetchStatus(ctx, d, api.ScopeAll, requestTimeout)
}

func (r *caReplacement) command(step string) string {
	command := "geomq cert --replace-ca " + step + " " + r.path
	if r.ca != findCA(r.path) {
		command += " --dir " + r.ca
	}
	return command
}
