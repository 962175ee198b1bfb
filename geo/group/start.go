package group

import (
	"strings"

	"geomq/geo"
)

// AllParts is the key in Definition.Starts for the parts of all logs.
const AllParts Part = "*"

// PartsOf returns the key in Definition.Starts for all parts of a log. With scope Everywhere, a region that is not empty
// selects only that region's.
func (d *Definition) PartsOf(log geo.LogName, region geo.Region) Part {
	if d.Scope == Everywhere && region != "" {
		return Part(string(log) + "/" + string(region))
	}
	return Part(log)
}

// Start returns the start position of a part. The latest incarnation applies, and within it the part's own entry.
func (d *Definition) Start(p Part) Start {
	start := Start{Life: d.Life}
	if len(d.Starts) == 0 {
		return start
	}
	stream, region, _ := strings.Cut(string(p), "/")
	id, _ := geo.ParseCommitLog(stream) // an invalid name matches no log
	for _, key := range [...]Part{AllParts, d.PartsOf(id.Log, ""), d.PartsOf(id.Log, geo.Region(region)), p} {
		s, ok := d.Starts[key]
		if key == AllParts && d.IsRetry() { // all of a group's retries are newer than the group
			continue
		}
		if ok && s.Life >= start.Life {
			start = s
		}
	}
	return start
}

// StartsByTime reports whether the start of any part depends on a time.
func (d *Definition) StartsByTime() bool {
	for _, s := range d.Starts {
		if s.Since != 0 {
			return true
		}
	}
	return false
}

// StartAt sets the start of a new group whose Life is set. With scope Everywhere it applies to these regions, and others
// start by time.
func (d *Definition) StartAt(m geo.Moment, regions []geo.Region) {
	starts := map[Part]Start{}
	if m.Since != 0 {
		starts[AllParts] = Start{Life: d.Life, Since: m.Since}
	}
	for stream, floor := range m.Floors {
		id, _ := geo.ParseCommitLog(stream) // a node has formatted it
		for _, region := range regions {
			starts[d.PartOf(id, region)] = Start{Life: d.Life, Floor: floor.Offset, Since: floor.Since}
		}
	}
	d.Starts = nil
	if len(starts) > 0 {
		d.Starts = starts
	}
}

// Rewind is an application's request to reset a group on one log. It may also move the group forward.
type Rewind struct {
	Log    geo.LogName
	Moment geo.Moment
	// Committed resets each part to its committed offset, so that only the messages after that are delivered again.
	// Moment then has offsets that are known to be committed in the requesting region.
	Committed bool
}

// Seek is the progress of the search for a start that is known only by its time.
type Seek struct {
	// Since is that of the Start. It is repeated here because a region may receive the progress of a reset before
	// its definition.
	Since int64 `json:"since"`
	// Floor is the last offset that is known to precede the start, and Found is set if the start follows it.
	Floor geo.Offset `json:"floor,omitempty"`
	Found bool       `json:"found,omitempty"`
}

func (s Seek) merge(t Seek) Seek {
	return Seek{Since: max(s.Since, t.Since), Floor: max(s.Floor, t.Floor), Found: s.Found || t.Found}
}

// Began returns what is known about the offset after which the part started. The group has passed the offsets
// through it without processing them, and must not deliver anything until it is exact.
func (p Progress) Began(s Start) geo.Floor {
	seek := p.Seek
	if s.Life >= p.Life { // progress that an earlier release has stored has no Seek
		seek = seek.merge(Seek{Since: s.Since, Floor: s.Floor})
	}
	if seek.Found {
		return geo.Floor{Offset: seek.Floor}
	}
	return geo.Floor{Offset: seek.Floor, Since: seek.Since}
}

// Locate records a step of the search for the part's start.
func (p Progress) Locate(floor geo.Floor) Progress {
	p.Seek = p.Seek.merge(Seek{Since: floor.Since, Floor: floor.Offset, Found: floor.Exact()})
	p.Done = p.Done.Union(UpTo(floor.Offset))
	return p
}
