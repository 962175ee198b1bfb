package logs

import (
	"geomq/geo"
	"geomq/internal/admin/api"
)

// Need selects the messages of a log that retention must keep for one reason.
type Need struct {
	By   api.HoldKind
	Name string
	// In is the region that needs the messages, for a group with the scope everywhere.
	In geo.Region
	// Topics are the subjects that are needed, or empty for all. Done are the offsets that no longer are.
	Topics geo.Topics
	Done   geo.Ranges
	// Release tells an operator how to end the need.
	Release string
}

// DoneThrough returns the Need.Done of something that needs the offsets after last.
func DoneThrough(last geo.Offset) geo.Ranges {
	return geo.Ranges{}.Add(geo.Range{First: 1, Last: last})
}

// Retention decides how far a log may be trimmed.
type Retention interface {
	// Permit returns the first offset that must stay, given that the log's limits would remove the entries before due. A caller that
	// is not permitted as much must ask again within 10 s.
	Permit(id geo.CommitLog, due geo.Offset) geo.Offset
}
