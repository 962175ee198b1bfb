package states

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// Deprecated: Use [Decision].
type Standing = Decision

// Deprecated: Use [Seen].
type Heard = Seen

// Deprecated: Use [Reported].
type Told = Reported

// Deprecated: Use [ErrNoSuccessor].
var ErrNoHeir = ErrNoSuccessor

// Deprecated: Use [ErrObsolete].
var ErrPointless = ErrObsolete

// Deprecated: Use [Options].
type Terms = Options

// Deprecated: Use [Machine.DrainTarget].
func (m *Machine) Heir() (next geo.Region, err error) { return m.DrainTarget() }

// Deprecated: Use [HealthReport].
type Sight = HealthReport

// Deprecated: Use [Machine.HealthReport].
func (m *Machine) Sight() HealthReport { return m.HealthReport() }

// Deprecated: Use [Membership].
type Place = Membership

// Deprecated: Use [Memberships].
type Places = Memberships

// Deprecated: Use [Machine.FailbackBlocker].
func (m *Machine) Unfit(answered bool) string { return m.FailbackBlocker(answered) }

// Deprecated: Use [Machine.Unseen].
func (m *Machine) Unsure() (unsure []geo.Region) { return m.Unseen() }

// Next returns the first of all regions that is not done, or "". The region of the latest operation comes last.
//
// Deprecated: Regions no longer apply a change in turn.
func (ps Memberships) Next(all []geo.Region, done func(geo.Region) bool) geo.Region {
	last := ps.Latest().By
	for _, r := range all {
		if r != last && !done(r) {
			return r
		}
	}
	if slices.Contains(all, last) && !done(last) {
		return last
	}
	return ""
}

// Latest returns the most recent operation.
//
// Deprecated: Regions no longer apply a change in turn.
func (ps Memberships) Latest() (latest Membership) {
	for _, p := range ps {
		if cmp.Or(p.Since.Compare(latest.Since), cmp.Compare(p.Region, latest.Region)) > 0 {
			latest = p
		}
	}
	return latest
}
