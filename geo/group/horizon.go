package group

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/control"
)

// Mark is how far a control log has been read.
type Mark struct {
	Offset geo.Offset `json:"offset"`
	// At is the latest time among the records read, by the clock of the log's region.
	At time.Time `json:"at"`
}

// Cut holds a Mark for each region's control log.
type Cut map[geo.Region]Mark

// Covers reports whether the record from s lies within the cut. The offset decides. The time only excludes the records
// of a control log that was recreated after the cut, and whose offsets began at 1 again.
func (c Cut) Covers(s control.Source) bool {
	mark := c[s.Region]
	return s.Offset <= mark.Offset && !s.At.After(mark.At)
}

// Survey asks every region for a Report.
type Survey struct {
	// Round is that of the latest Horizon plus one.
	Round uint64 `json:"round"`
}

// Report is a region's answer to a Survey.
type Report struct {
	Round uint64 `json:"round"`
	// Read is how far the region has applied the control logs.
	Read Cut `json:"read"`
	// Needed holds the groups whose records must stay, which includes all that exist according to those records.
	Needed Names `json:"needed"`
}

// Horizon replaces the tombstones of any number of groups: every record within Cut is expired, unless its group is in
// Kept. The zero Horizon expires nothing.
type Horizon struct {
	Round uint64 `json:"round"`
	Cut   Cut    `json:"cut"`
	Kept  Names  `json:"kept"`
	// Revision is at least that of every expired definition. A new group starts above it, so that it replaces whatever
	// an old disk knows under the same name.
	Revision uint64 `json:"revision"`
}

// Expired reports whether a record about the named group is expired.
func (h Horizon) Expired(name string, s control.Source) bool {
	return h.Round > 0 && h.Cut.Covers(s) && !h.Kept.Contains(name)
}

// Next returns the Horizon that follows h, given the reports of all current regions. It covers the records that all of
// them have read, and keeps the groups that any of them needs.
func (h Horizon) Next(reports map[geo.Region]Report) Horizon {
	next := Horizon{Round: h.Round + 1, Cut: Cut{}, Revision: h.Revision}
	for _, report := range reports {
		next.Kept = next.Kept.Union(report.Needed)
		// The log of a removed region no longer changes and is not replicated, so only some regions have it.
		for region, mark := range report.Read {
			if mark.Offset > next.Cut[region].Offset {
				next.Cut[region] = mark
			}
		}
	}
	for region := range reports {
		mark := next.Cut[region]
		for _, report := range reports {
			read := report.Read[region]
			mark.Offset = min(mark.Offset, read.Offset)
			if read.At.Before(mark.At) {
				mark.At = read.At
			}
		}
		next.Cut[region] = mark
	}
	// A restored region may have read less than it had before. Expired records must stay expired.
	for region, mark := range h.Cut {
		if next.Cut[region].At.Before(mark.At) {
			next.Cut[region] = mark
		}
	}
	return next
}

// Names is a set of group names, stored as sorted hashes so that thousands fit into one control record. A collision only
// keeps a tombstone.
type Names []uint64

const hashSize = 8

func hashName(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return binary.BigEndian.Uint64(sum[:hashSize])
}

// NamesOf returns the set of these names.
func NamesOf(names ...string) Names {
	hashes := make(Names, len(names))
	for i, name := range names {
		hashes[i] = hashName(name)
	}
	return hashes.Union(nil)
}

// Contains reports whether name is in the set.
func (n Names) Contains(name string) bool {
	_, found := slices.BinarySearch(n, hashName(name))
	return found
}

// Union returns the names in n or other.
func (n Names) Union(other Names) Names {
	all := slices.Concat(n, other)
	slices.Sort(all)
	return slices.Compact(all)
}

// MarshalText encodes the hashes in base64.
func (n Names) MarshalText() ([]byte, error) {
	var raw []byte
	for _, hash := range n {
		raw = binary.BigEndian.AppendUint64(raw, hash)
	}
	return base64.StdEncoding.AppendEncode(nil, raw), nil
}

// UnmarshalText decodes the output of MarshalText.
func (n *Names) UnmarshalText(text []byte) error {
	raw, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return err
	}
	if len(raw)%hashSize != 0 {
		return errors.New("the set of group names is truncated")
	}
	var hashes Names
	for hash := range slices.Chunk(raw, hashSize) {
		hashes = append(hashes, binary.BigEndian.Uint64(hash))
	}
	*n = hashes.Union(nil)
	return nil
}
