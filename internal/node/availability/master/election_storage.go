package master

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"geomq/geo/vote"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
)

// voterState is a party's persistent state: the last record of each kind.
type voterState struct {
	Format int `json:"format"`
	// Whole reports that no promise of the party is missing.
	Whole   bool                          `json:"whole"`
	Records map[vote.Kind]json.RawMessage `json:"records"`

	last  map[vote.Kind]vote.Record
	saves uint64 // increases with each change
}

// A large state has its own format, so that 0.5.0 refuses it. That release would otherwise discard the records as corrupt.
const (
	legacyFormat  = 1
	storageFormat = 2
)

// readStorage returns an empty, incomplete state if the file is missing or corrupt, or if a record cannot be decoded.
func readStorage(path string, restored bool) (voterState, error) {
	empty := voterState{Format: legacyFormat, last: map[vote.Kind]vote.Record{}}
	body, err := checkpoint.Load(path)
	if sys.IsMissingOrCorrupt(err) {
		return empty, nil
	}
	if err != nil || restored {
		return empty, err
	}
	m := voterState{last: map[vote.Kind]vote.Record{}}
	if err := json.Unmarshal(body, &m); err != nil {
		return empty, nil
	}
	if m.Format > storageFormat {
		return empty, fmt.Errorf("%s has format %d, but this version supports %d: run the newer version of geomq", path, m.Format, storageFormat)
	}
	for kind, text := range m.Records {
		r, err := vote.Decode(text)
		if err != nil || r.Kind != kind {
			return empty, nil
		}
		m.last[kind] = r
	}
	return m, nil
}

// put blocks until the record is on disk. On error, m is unchanged.
func (s *voterState) put(save func(string, []byte) error, path string, r vote.Record) error {
	return s.replace(save, path, s.Whole, r)
}

// replace is like put for any number of records, and also sets Whole.
func (s *voterState) replace(save func(string, []byte) error, path string, whole bool, records ...vote.Record) error {
	next := voterState{Format: legacyFormat, Whole: whole, Records: map[vote.Kind]json.RawMessage{}, last: maps.Clone(s.last), saves: s.saves + 1}
	maps.Copy(next.Records, s.Records)
	for _, r := range records {
		text, err := r.Encode()
		if err != nil {
			return err
		}
		next.Records[r.Kind] = text
		next.last[r.Kind] = r
	}
	for _, r := range next.last {
		if !vote.FitsLegacy(r.Positions) {
			next.Format = storageFormat
		}
	}
	body, err := json.Marshal(next)
	if err == nil {
		err = save(path, body)
	}
	if err == nil {
		*s = next
	}
	return err
}

// large reports whether a record exceeds the limits of 0.5.0.
func (s *voterState) large() bool { return s.Format > legacyFormat }

// records returns the records in a valid write order.
func (s *voterState) records() (all []vote.Record) {
	for _, kind := range slices.Sorted(maps.Keys(s.last)) {
		all = append(all, s.last[kind])
	}
	return all
}
