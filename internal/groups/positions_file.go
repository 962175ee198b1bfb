package groups

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"geomq/geo/group"
	"geomq/internal/sys"
)

// stored is the file format of Positions.
type stored struct {
	Definitions []*group.Definition `json:"definitions"`
	Shares      []Share             `json:"shares"`
}

// Save replaces file with the table's contents. It does not flush, because other regions have the same state after a
// power failure.
func (pos *Positions) Save(file string) error {
	pos.mu.Lock()
	s := stored{
		Definitions: slices.Collect(maps.Values(pos.definitions)),
		Shares:      pos.sorted(func(*versionedShare) bool { return true }),
	}
	pos.mu.Unlock()
	text, err := json.Marshal(s)
	if err == nil {
		err = sys.ReplaceFile(file, text)
	}
	if err != nil {
		return fmt.Errorf("save group positions: %w", err)
	}
	return nil
}

// Load merges a file written by Save. A missing file counts as empty. An unreadable one, as after a power failure,
// yields an error that the caller may ignore.
func (pos *Positions) Load(file string) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var s stored
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		return fmt.Errorf("load group positions: %w", err)
	}
	for _, d := range s.Definitions {
		if d != nil && d.Validate() == nil {
			pos.Define(d)
		}
	}
	pos.mu.Lock()
	defer pos.mu.Unlock()
	for _, known := range s.Shares {
		pos.merge(known, false)
	}
	return nil
}
