package api

import (
	"fmt"

	"geomq/geo"
)

// maxPauseSeconds is 30 days. For longer, change the configuration.
const maxPauseSeconds = 30 * 24 * 60 * 60

// PauseLinksRequest pauses or resumes replication of From's logs to To.
type PauseLinksRequest struct {
	From geo.Region `json:"from"`
	To   geo.Region `json:"to"`
	// Log selects one log. Empty means all.
	Log geo.LogName `json:"log,omitempty"`
	// Seconds is the duration of the pause. Zero resumes the links.
	Seconds uint64 `json:"seconds"`
	// Anyway pauses even if no other region has From's latest entries.
	Anyway bool   `json:"anyway,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (PauseLinksRequest) Verb() string { return "link pause" }

// Dry implements Operation.
func (r PauseLinksRequest) Dry() bool { return r.DryRun }

// In implements Operation. It returns To.
func (r PauseLinksRequest) In() (geo.Region, error) {
	err := checkPath(r.From, r.To)
	if err == nil && r.Seconds > maxPauseSeconds {
		err = fmt.Errorf("%w: links can be paused for at most 30 days", ErrBadRequest)
	}
	return r.To, err
}
