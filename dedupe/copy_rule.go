package dedupe

import (
	"time"

	"geomq/geo"
)

// CopyWindow is the longest time between two copies of a message, by the clocks of their origins. A log may have a
// shorter window.
const CopyWindow = 10 * time.Minute

// Location is where a message is stored.
type Location struct {
	Part   geo.CommitLog
	Offset geo.Offset
}
