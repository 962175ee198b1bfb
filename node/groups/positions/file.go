package positions

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"geomq/geo/files"
	"geomq/geo/group"
)

// stored is a Table's file.
type stored struct {
	Definitions []*group.Definition `json:"definitions"`
	Shares      []Share             `json:"shares"`
}

// Save writes what is known to a file, in place of what it held. It isn't flushed:
// after a power cut other regions tell the same.
func (b *Table) Save(file string) error {
	b.mu.Lock()
	s := stored{
		Definitions: slices.Collect(maps.Values(b.definitions)),
		Shares:      b.sorted(func(*kept) bool { return true }),
	}
	b.mu.Unlock()
	text, err := json.Marshal(s)
	if err == nil {
		err = files.Replace(file, text)
	}
	if err != nil {
		return fmt.Errorf("keep the positions of groups: %w", err)
	}
	return nil
}

// Load takes in what Save has written. A file that is not there holds nothing; one that
// can't be read, as after a power cut, is an error, and may be passed over.
func (b *Table) Load(file string) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var s stored
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		return fmt.Errorf("read the positions of groups: %w", err)
	}
	for _, d := range s.Definitions {
		if d != nil && d.Validate() == nil {
			b.Define(d)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, known := range s.Shares {
		b.merge(known, false)
	}
	return nil
}
