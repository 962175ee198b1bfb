package api

import (
	"cmp"

	"geomq/geo"
	"geomq/geo/group"
)

// AcceptGroupLossRequest clears the report of the messages that retention has removed so far before
// a group acknowledged them. It does not move the group.
type AcceptGroupLossRequest struct {
	Name   string `json:"name"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (AcceptGroupLossRequest) Verb() string { return "group accept-loss" }

// Dry implements Operation.
func (r AcceptGroupLossRequest) Dry() bool { return r.DryRun }

// In implements Operation: any region can execute it.
func (r AcceptGroupLossRequest) In() (geo.Region, error) {
	return "", badGroup(group.CheckName(r.Name))
}

// RetryDeadRequest redelivers the dead letters in Region's own log to their group and to no other.
type RetryDeadRequest struct {
	Name   string     `json:"name"`
	Region geo.Region `json:"region"`
	// Subject is as in RepublishDeadRequest.
	Subject LetterFilter `json:"subject,omitempty"`
	DryRun  bool         `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (RetryDeadRequest) Verb() string { return "group retry-dead" }

// Dry implements Operation.
func (r RetryDeadRequest) Dry() bool { return r.DryRun }

// In implements Operation: the named region.
func (r RetryDeadRequest) In() (geo.Region, error) { return RepublishDeadRequest(r).In() }

// DropDeadRequest deletes one of a group's dead letters in every region. It runs in the origin of Log.
type DropDeadRequest struct {
	Name string `json:"name"`
	// Log and Offset are those of the DeadLetter.
	Log    string     `json:"log"`
	Offset geo.Offset `json:"offset"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (DropDeadRequest) Verb() string { return "group drop-dead" }

// Dry implements Operation.
func (r DropDeadRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r DropDeadRequest) In() (geo.Region, error) {
	origin, err := originOf(r.Log)
	return origin, cmp.Or(badGroup(group.CheckName(r.Name)), err)
}
