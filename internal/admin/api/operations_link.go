package api

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// LinkSettings are runtime overrides for links. Zero fields are unset.
type LinkSettings struct {
	// MaxRate limits the links' combined bytes per second, including headers.
	MaxRate uint64 `json:"max_rate,omitempty"`
	// First lists priority logs, which get 95 % of MaxRate until they have caught up.
	First []geo.LogName `json:"first,omitempty"`
	// Credit, Frame and Compression are as link.credit, link.frame and link.compression.
	Credit      uint64 `json:"credit,omitempty"`
	Frame       uint64 `json:"frame,omitempty"`
	Compression string `json:"compression,omitempty"`
}

// Empty reports whether no field is set.
func (s *LinkSettings) Empty() bool {
	return s.MaxRate == 0 && len(s.First) == 0 && s.Credit == 0 && s.Frame == 0 && s.Compression == ""
}

const (
	// LowestRate is the minimum MaxRate. To go lower, pause the link.
	LowestRate = 10_000
	// maxSetSeconds is 100 years.
	maxSetSeconds = 100 * 365 * 24 * 60 * 60
	// These limits match those of the configuration file.
	minFrame  = 64 << 10
	maxFrame  = 256 << 10
	minCredit = 1 << 20
	maxCredit = 1 << 30
)

func (s *LinkSettings) check() error {
	switch {
	case s.MaxRate != 0 && s.MaxRate < LowestRate:
		return fmt.Errorf("%w: the rate must be at least 10 kB per second; to stop the link, use geomq link pause", ErrBadRequest)
	case s.Credit != 0 && (s.Credit < minCredit || s.Credit > maxCredit):
		return fmt.Errorf("%w: credit must be 1MiB to 1GiB", ErrBadRequest)
	case s.Frame != 0 && (s.Frame < minFrame || s.Frame > maxFrame):
		return fmt.Errorf("%w: frame size must be 64KiB to 256KiB", ErrBadRequest)
	case !slices.Contains([]string{"", "zstd", "s2", "none"}, s.Compression):
		return fmt.Errorf("%w: compression must be zstd, s2 or none", ErrBadRequest)
	}
	return nil
}

// SetLinksRequest overrides the settings of the links that replicate From's logs to To. Without settings, it removes the
// overrides.
type SetLinksRequest struct {
	From geo.Region `json:"from"`
	To   geo.Region `json:"to"`
	// Log selects one log. Empty means all.
	Log geo.LogName `json:"log,omitempty"`
	LinkSettings
	// Last removes only the newest override and restores the previous one.
	Last bool `json:"last,omitempty"`
	// Seconds is the duration. Zero means until removed.
	Seconds uint64 `json:"seconds,omitempty"`
	// Anyway allows a limit below the write rate even if no other region has From's latest entries.
	Anyway bool   `json:"anyway,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (SetLinksRequest) Verb() string { return "link set" }

// Dry implements Operation.
func (r SetLinksRequest) Dry() bool { return r.DryRun }

// In implements Operation. It returns To.
func (r SetLinksRequest) In() (geo.Region, error) {
	err := cmp.Or(checkPath(r.From, r.To), r.check())
	if err == nil && r.Log != "" && len(r.First) > 0 {
		err = fmt.Errorf("%w: priority logs can only be set for all of a region's logs together", ErrBadRequest)
	}
	if err == nil && r.Seconds > maxSetSeconds {
		err = fmt.Errorf("%w: the duration must be at most 100 years; omit it to keep the setting until it is removed", ErrBadRequest)
	}
	if err == nil && r.Last && !r.Empty() {
		err = fmt.Errorf("%w: an operation cannot both set and remove settings", ErrBadRequest)
	}
	return r.To, err
}

// checkPath validates the two regions of a link operation.
func checkPath(from, to geo.Region) error {
	if err := cmp.Or(checkRegion(from), checkRegion(to)); err != nil {
		return err
	}
	if from == to {
		return fmt.Errorf("%w: a region has no link from itself", ErrBadRequest)
	}
	return nil
}

// LinkSetting is an effective link setting and its source.
type LinkSetting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// Source is "order" (an operator's override), "file" or "default". The remaining fields describe an override.
	Source string `json:"source"`
	// Log is set if the override applies to that log only.
	Log    geo.LogName `json:"log,omitempty"`
	At     time.Time   `json:"at,omitzero"`
	Until  time.Time   `json:"until,omitzero"`
	Reason string      `json:"reason,omitempty"`
}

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
