package master

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"io"
	"slices"

	"geomq/geo/vote"
)

// maxDelta limits the encoded size of a delta. It is above that of five full lists of positions.
const maxDelta = 128 << 20

// snapshot is the part of a message that grows with the number of logs. Its slices are immutable.
type snapshot struct {
	id        uint64 // random, so that it is unique across restarts; zero for the empty snapshot
	saves     uint64 // the voterState.saves of records; known only to the sender
	records   []vote.Record
	wanted    []vote.Position // of the last lease request
	finalEnds []vote.Position
}

// matches reports in constant time whether now has the contents from which s was taken.
func (s *snapshot) matches(now *snapshot) bool {
	return s.id != 0 && s.saves == now.saves && sameSlice(s.wanted, now.wanted) && sameSlice(s.finalEnds, now.finalEnds)
}

func sameSlice(a, b []vote.Position) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// positions returns those of the record of a kind.
func (s *snapshot) positions(kind vote.Kind) []vote.Position {
	for _, r := range s.records {
		if r.Kind == kind {
			return r.Positions
		}
	}
	return nil
}

// delta turns one snapshot into another. It is encoded as compressed JSON.
type delta struct {
	Records   []recordDelta `json:"records"`
	Wanted    listDelta     `json:"wanted"`
	FinalEnds listDelta     `json:"final_ends"`
}

type recordDelta struct {
	Record    json.RawMessage `json:"record"` // without its positions
	Positions listDelta       `json:"positions"`
}

// listDelta turns one list of positions into another, but does not preserve their order.
type listDelta struct {
	// Keep is set if the positions of the other logs remain.
	Keep    bool            `json:"keep,omitempty"`
	Changed []vote.Position `json:"changed,omitempty"`
}

// encodeDelta returns the delta from base to next.
func encodeDelta(base, next *snapshot) []byte {
	d := delta{Wanted: diff(base.wanted, next.wanted), FinalEnds: diff(base.finalEnds, next.finalEnds)}
	for _, r := range next.records {
		positions := diff(base.positions(r.Kind), r.Positions)
		r.Positions = nil
		text, _ := r.Encode() // it was encoded when it was stored
		d.Records = append(d.Records, recordDelta{Record: text, Positions: positions})
	}
	var encoded bytes.Buffer
	w, _ := flate.NewWriter(&encoded, flate.BestSpeed) // the level is valid, and a Buffer accepts all writes
	_ = json.NewEncoder(w).Encode(d)
	_ = w.Close()
	return encoded.Bytes()
}

// applyDelta returns the snapshot that results from base and the output of encodeDelta.
func applyDelta(base *snapshot, encoded []byte) (snapshot, error) {
	text, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(encoded)), maxDelta))
	if err != nil {
		return snapshot{}, err
	}
	var d delta
	if err := json.Unmarshal(text, &d); err != nil {
		return snapshot{}, err
	}
	next := snapshot{wanted: d.Wanted.apply(base.wanted), finalEnds: d.FinalEnds.apply(base.finalEnds)}
	for _, change := range d.Records {
		r, err := vote.Decode(change.Record)
		if err != nil {
			return snapshot{}, err
		}
		r.Positions = change.Positions.apply(base.positions(r.Kind))
		next.records = append(next.records, r)
	}
	return next, nil
}

func diff(base, next []vote.Position) listDelta {
	if sameSlice(base, next) {
		return listDelta{Keep: true}
	}
	d := listDelta{Keep: true}
	remaining := vote.ByLog(base)
	for _, p := range next {
		old, known := remaining[p.Log]
		same := known && old.Offset == p.Offset && old.Note == p.Note && slices.Equal(old.Epochs, p.Epochs)
		if !same {
			d.Changed = append(d.Changed, p)
		}
		delete(remaining, p.Log)
	}
	if len(remaining) > 0 {
		return listDelta{Changed: next}
	}
	return d
}

func (d listDelta) apply(base []vote.Position) []vote.Position {
	switch {
	case !d.Keep:
		return d.Changed
	case len(d.Changed) == 0:
		return base
	}
	changed := vote.ByLog(d.Changed)
	kept := slices.DeleteFunc(slices.Clone(base), func(p vote.Position) bool {
		_, replaced := changed[p.Log]
		return replaced
	})
	return append(kept, d.Changed...)
}
