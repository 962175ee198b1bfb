package states

import "geomq/geo"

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
