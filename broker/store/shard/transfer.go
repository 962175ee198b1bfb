package shard

import (
	"encoding/binary"
	"errors"

	"geomq/broker/store/commitlog"
	"geomq/geo"
	"geomq/geo/varint"
)

// Request asks another member of the same generation about some offsets of a log.
type Request struct {
	Part uint64
	// IDs selects the part's log of message IDs.
	IDs     bool `json:",omitzero"`
	Offsets geo.Range
	// Holes asks for the holes and the damage among the offsets, instead of the chunks.
	Holes bool `json:",omitzero"`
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
	// First is the source's first offset. Data has chunks, or two sets of ranges, for the offsets Covered.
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
	var err error
	if r.Holes {
		response.Data, response.Covered, err = exportHoles(log, r.Offsets, r.MaxBytes)
	} else {
		response.Data, response.Covered, err = log.Export(r.Offsets, r.MaxBytes)
	}
	if err != nil {
		s.opts.Log.Warn("could not read a log for another broker", "error", err)
		return Response{Request: r}
	}
	response.First = extentOf(log).First // last, so that it explains whatever was trimmed meanwhile
	return response
}

// exportHoles is like commitlog.Log.Export, for the holes and the damage.
func exportHoles(log *commitlog.Log, r geo.Range, maxBytes int) (data []byte, covered geo.Range, err error) {
	holes, damaged, err := log.Holes(r)
	if limit := max(maxBytes/(2*binary.MaxVarintLen64), 1); len(holes) > limit {
		holes = holes[:limit]
		r.Last = holes[limit-1].Last
	}
	data = varint.AppendRanges(nil, holes)
	return varint.AppendRanges(data, damaged.Intersect(r)), r, err
}

// Repairs returns a request for each damaged range that has been found in this copy.
func (s *Shard) Repairs(maxBytes int) (requests []Request) {
	for _, p := range s.visibleParts() {
		for _, r := range p.log.Damaged() {
			// A source that has not applied an edit would bring back a deleted entry, or hide a restored one.
			requests = append(requests, Request{Part: p.Number, Offsets: r, MinApplied: p.Edits.lastIndex(r), MaxBytes: maxBytes})
		}
		for _, r := range p.ids.log.Damaged() {
			requests = append(requests, Request{Part: p.Number, IDs: true, Offsets: r, MaxBytes: maxBytes})
		}
	}
	return requests
}

// Repair uses the response to a request of Repairs, and reports whether there is less damage. A failure leaves the log as it was.
// It must not be called during a CatchUp, which would install edits that are missing from the response.
func (s *Shard) Repair(r *Response) (progress bool, err error) {
	p := s.parts[r.Request.Part]
	if p == nil || r.Outcome != Served || len(r.Data) == 0 {
		return false, nil
	}
	if !r.Request.IDs && r.Request.MinApplied < p.Edits.lastIndex(r.Request.Offsets) { // they have been edited since the request
		return false, nil
	}
	log := p.logOf(&r.Request)
	before := log.Damaged()
	err = log.Repair(r.Data)
	repaired := geo.Minus(before, log.Damaged())
	if len(repaired) == 0 {
		return false, err
	}
	s.checkpointDue = true
	if r.Request.IDs {
		s.opts.Log.Info("repaired the message IDs of a log from another broker's copy", "log", p.ID)
		return true, errors.Join(err, s.loadIDs(p))
	}
	s.opts.Log.Info("repaired damage from another broker's copy", "log", p.ID, "offsets", repaired.List())
	if s.opts.Repaired != nil {
		s.opts.Repaired(p.ID, repaired)
	}
	return true, err
}
