package sequences

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"geomq/broker/consume/sequence"
	"geomq/geo"
	"geomq/geo/control"
)

// maxSegments is how many segments a region keeps for a log. A segment's record has the key of the one that it displaces.
const maxSegments = 1024

// segmentRecord is the payload of a control.SequenceSegment record.
type segmentRecord struct {
	Log geo.LogName `json:"log"`
	sequence.Segment
}

func segmentKey(log geo.LogName, serial uint64) string {
	return fmt.Sprintf("%s/%s/%d", control.SequenceSegment, log, serial%maxSegments)
}

func (reg *Registry) newRecord(id orderID, s sequence.Segment) control.Record {
	payload, _ := json.Marshal(segmentRecord{Log: id.log, Segment: s}) // plain data
	return control.Record{
		Kind: control.SequenceSegment, Key: segmentKey(id.log, s.Serial), Region: id.region, Node: reg.shared.Config.Node, At: time.Now().UTC(),
		Text: fmt.Sprintf("%s has reserved sequence numbers for %s", id.region, id.log), Payload: control.Payload(payload),
	}
}

func decodeSegment(r control.Record) (s segmentRecord, err error) {
	err = json.Unmarshal([]byte(r.Payload), &s)
	return s, err
}

func (reg *Registry) readSegment(r control.Record) error {
	s, err := decodeSegment(r)
	if err != nil {
		return err
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	id := orderID{s.Log, r.Region}
	reg.segments[id] = withSegment(reg.segments[id], s.Segment)
	if !reg.ordered[s.Log] {
		reg.ordered[s.Log] = true
		reg.Wake()
	}
	return nil
}

// compareSegments orders a region's segments by age. A region that has lost its newest segments uses their serials again,
// but for higher numbers.
func compareSegments(a, b sequence.Segment) int {
	return cmp.Or(cmp.Compare(a.FirstIndex, b.FirstIndex), cmp.Compare(a.Serial, b.Serial))
}

// withSegment returns the newest segments of a list, including s. It does not modify the list.
func withSegment(list []sequence.Segment, s sequence.Segment) []sequence.Segment {
	at, found := slices.BinarySearchFunc(list, s, compareSegments)
	if found {
		return list
	}
	list = slices.Insert(slices.Clone(list), at, s)
	return list[max(len(list)-maxSegments, 0):]
}

// Segments implements virtual.Sequences.
func (reg *Registry) Segments(log geo.LogName, region geo.Region) []sequence.Segment {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.segments[orderID{log, region}]
}

// RefreshSegments implements virtual.Sequences.
func (reg *Registry) RefreshSegments(ctx context.Context, log geo.LogName) error {
	if !reg.shared.Role.SharesStreams() {
		return nil
	}
	return reg.write(ctx, log, control.Record{}, nil)
}

// AddSegment implements virtual.Sequences.
func (reg *Registry) AddSegment(ctx context.Context, log geo.LogName, s sequence.Segment) error {
	if err := reg.CheckWritable(log); err != nil {
		return err
	}
	r := reg.newRecord(orderID{log, reg.Region()}, s)
	return reg.write(ctx, log, r, func(last control.Record, _ geo.Offset) bool {
		existing, _ := decodeSegment(last) // an unused key has no payload
		return existing.Serial < s.Serial
	})
}

// write passes a record to the control log, and then reads the segments that this region has added. The control log retries
// a record for ever, so each log may have only one waiting.
func (reg *Registry) write(ctx context.Context, log geo.LogName, r control.Record, permit func(control.Record, geo.Offset) bool) error {
	for own := false; !own; {
		var done <-chan struct{}
		done, own = reg.enqueue(log, r, permit)
		select {
		case <-done:
		case <-ctx.Done():
			return fmt.Errorf("the control log of %s, which reserves the sequence numbers, cannot be written; see geomq status", reg.Region())
		}
	}
	for {
		var newest uint64
		if known := reg.Segments(log, reg.Region()); len(known) > 0 {
			newest = known[len(known)-1].Serial
		}
		next, _ := reg.shared.ControlLog.Last(segmentKey(log, newest+1))
		if s, err := decodeSegment(next); err != nil || s.Serial <= newest {
			return nil
		}
		reg.Read(next)
		if known := reg.Segments(log, reg.Region()); known[len(known)-1].Serial == newest {
			return fmt.Errorf("the control log of %s has segment %s, which does not follow the one before", reg.Region(), next.Key)
		}
	}
}

// enqueue passes a record to the control log unless another for the log is waiting. It returns the channel of the one
// that waits, and whether that is r.
func (reg *Registry) enqueue(log geo.LogName, r control.Record, permit func(control.Record, geo.Offset) bool) (done <-chan struct{}, own bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if earlier := reg.writes[log]; earlier != nil {
		select {
		case <-earlier:
		default:
			return earlier, false
		}
	}
	reg.writes[log] = reg.shared.ControlLog.PutReliable(r, permit)
	return reg.writes[log], true
}
