package shard

import (
	"geomq/broker/store/commitlog"
	"geomq/broker/store/varint"
	"geomq/geo"
)

// Request asks another member of the same generation about some offsets of a log.
type Request struct {
	Part uint64
	// IDs selects the part's log of message IDs.
	IDs     bool `json:",omitzero"`
	Offsets geo.Range
	// Holes asks for the holes among the offsets, instead of the chunks.
	Holes bool `json:",omitzero"`
	// Intact makes the source refuse if it knows of damage among the offsets.
	Intact bool `json:",omitzero"`
	// MinApplied is the index that the source must have applied.
	MinApplied uint64
	MaxBytes   int
}

// Outcome classifies a Response.
type Outcome byte

const (
	// Refused means that the source cannot answer now.
	Refused Outcome = iota
	// Served means that the Response has the answer.
	Served
	// Gone means that the part has been removed.
	Gone
)

// Response answers a Request.
type Response struct {
	Request Request
	Outcome Outcome
	// First is the source's first offset. Data has chunks or holes, for the offsets Covered.
	First   geo.Offset
	Covered geo.Range
	Data    []byte `json:"-"`
}

func (p *partCopy) logOf(r *Request) *commitlog.Log {
	if r.IDs {
		return p.ids.log
	}
	return p.log
}

// Serve answers another member. It reads from the disk, and may be called by any goroutine.
func (s *Shard) Serve(r Request) Response {
	s.mu.Lock()
	p := s.parts[r.Part]
	isCurrent := s.applied.Index >= r.MinApplied && r.Part < s.nextPart
	s.mu.Unlock()
	switch {
	case !isCurrent:
		return Response{Request: r}
	case p == nil:
		return Response{Request: r, Outcome: Gone}
	}

	log := p.logOf(&r)
	response := Response{Request: r, Outcome: Served}
	var damaged geo.Ranges
	var err error
	if r.Holes {
		var holes geo.Ranges
		holes, damaged, err = log.Holes(r.Offsets)
		response.Covered = r.Offsets
		response.Data = varint.AppendRanges(nil, holes)
	} else {
		response.Data, response.Covered, err = log.Export(r.Offsets, r.MaxBytes)
		damaged = log.Damaged().Intersect(response.Covered)
	}
	response.First = extentOf(log).First // last, so that it explains whatever was trimmed meanwhile
	if err != nil {
		s.opts.Log.Warn("could not read a log for another broker", "directory", s.partDir(r.Part), "error", err)
		return Response{Request: r}
	}
	if r.Intact && len(damaged) > 0 {
		return Response{Request: r}
	}
	return response
}

// Repairs returns a request for each damaged range that has been found in this copy.
func (s *Shard) Repairs(maxBytes int) (requests []Request) {
	for _, p := range s.visibleParts() {
		for _, log := range p.logs() {
			for _, r := range log.Damaged() {
				// A source that has not applied the part's edits would bring back a deleted entry, or hide a restored one.
				requests = append(requests, Request{Part: p.Number, IDs: log == p.ids.log, Offsets: r, MinApplied: p.Edited, MaxBytes: maxBytes})
			}
		}
	}
	return requests
}

// Repair uses the response to a request of Repairs, and reports whether there is less damage. Entries that were deleted meanwhile
// stay hidden. A failure leaves the log as it was.
func (s *Shard) Repair(r *Response) (progress bool, err error) {
	p := s.parts[r.Request.Part]
	if p == nil || r.Outcome != Served || len(r.Data) == 0 {
		return false, nil
	}
	log := p.logOf(&r.Request)
	before := log.Damaged().Len()
	err = log.Repair(r.Data)
	progress = log.Damaged().Len() < before
	s.checkpointDue = s.checkpointDue || progress
	return progress, err
}
