package archive

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"geomq/geo"
)

// Selection selects entries of one log. Either Log or Part is set.
type Selection struct {
	// Log selects all queues of the log, of every origin or of those in Origins.
	Log     geo.LogName
	Origins []geo.Region
	// Part selects one CommitLog, or a merged view.
	Part geo.CommitLog
	// Subject is a filter. If it is empty, all subjects match.
	Subject geo.Topic
	// From and To apply to each part, and are inclusive.
	From, To Bound
}

// Bound is an offset or a time. The zero value is the beginning or the end of a part.
//
// A time is compared with the origin's timestamps. A selection begins at the first entry that is not before From, and ends before the
// first entry that is after To.
type Bound struct {
	Offset geo.Offset
	Time   time.Time
}

// Includes reports whether s selects entries of a part. A Log does not include its merged view.
func (s Selection) Includes(id geo.CommitLog) bool {
	if s.Log == "" {
		return id == s.Part
	}
	isSelectedOrigin := len(s.Origins) == 0 || slices.Contains(s.Origins, id.Origin)
	return id.Log == s.Log && !isView(id) && isSelectedOrigin
}

// Name returns the name of the log or part.
func (s Selection) Name() string {
	if s.Log == "" {
		return s.Part.Stream()
	}
	return string(s.Log)
}

// within returns those of the offsets that the bounds allow.
func (s Selection) within(offsets geo.Range) geo.Range {
	offsets.First = max(offsets.First, s.From.Offset, 1)
	if s.To.Offset > 0 {
		offsets.Last = min(offsets.Last, s.To.Offset)
	}
	return offsets
}

func isView(id geo.CommitLog) bool { return id.Origin == "all" }

func compareParts(a, b geo.CommitLog) int {
	return cmp.Or(strings.Compare(string(a.Log), string(b.Log)), strings.Compare(string(a.Origin), string(b.Origin)), cmp.Compare(a.Queue, b.Queue))
}
