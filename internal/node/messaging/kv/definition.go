package kv

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// Definition is the state of a bucket after an operation.
type Definition struct {
	Bucket geo.Bucket `json:"bucket"`
	// Number identifies the bucket's log. Every operation increases it, so that no log is reused.
	Number  uint64     `json:"number"`
	Home    geo.Region `json:"home"`
	History int        `json:"history"`
	Deleted bool       `json:"deleted,omitempty"`
	// Former lists the bucket's logs in previous home regions, oldest first.
	Former []Former `json:"former,omitempty"`
	// Floor is above every revision of the deleted buckets of this name. A bucket that is created again continues
	// after it, so that watchers miss no put and an old revision never matches a new value.
	Floor geo.Offset `json:"floor,omitempty"`
}

// Former is a previous log of a bucket.
type Former struct {
	Log string `json:"log"`
	// Through is the last offset that was copied into the next log.
	Through geo.Offset `json:"through"`
}

// maxFormer limits the previous logs in a definition. A region that missed more moves uses the oldest one.
const maxFormer = 20

// Log returns the CommitLog that the bucket's home writes.
func (d Definition) Log() geo.CommitLog {
	return geo.CommitLog{Log: d.Bucket.Log(d.Number), Queue: geo.SoleQueue, Origin: d.Home}
}

// replaces reports whether d supersedes e. Concurrent operations in different regions yield the same number, and the
// home's name breaks the tie.
func (d Definition) replaces(e Definition) bool {
	return cmp.Or(cmp.Compare(d.Number, e.Number), cmp.Compare(d.Home, e.Home)) > 0
}

// outlives reports whether log is an obsolete log of d's bucket. A newer log is not obsolete: brokers see it before
// the bucket's new home is recorded.
func (d Definition) outlives(log geo.CommitLog) bool {
	bucket, number, isBucket := log.Log.Bucket()
	if !isBucket || bucket != d.Bucket {
		return false
	}
	replaced := d.replaces(Definition{Number: number, Home: log.Origin})
	deleted := d.Deleted && number == d.Number
	return replaced || deleted
}

// movedTo returns the definition after a move to home, which has d's log up to through.
func (d Definition) movedTo(home geo.Region, through geo.Offset) Definition {
	next := d
	next.Number, next.Home = d.Number+1, home
	next.Former = append(slices.Clone(d.Former), Former{d.Log().Stream(), through})
	next.Former = next.Former[max(0, len(next.Former)-maxFormer):]
	return next
}

// minOffset returns the offset that a replica must reach to contain everything from the previous log.
func (d Definition) minOffset() geo.Offset {
	if len(d.Former) == 0 {
		return 0
	}
	return d.Former[len(d.Former)-1].Through
}

// through returns the last offset of a previous log that is part of the bucket. An unlisted log lost against a
// concurrent move, and shares only the contents of their common predecessor.
func (d Definition) through(log geo.CommitLog) geo.Offset {
	common := d.Floor
	for _, f := range d.Former {
		if f.Log == log.Stream() {
			return f.Through
		}
		if id, err := geo.ParseCommitLog(f.Log); err == nil && numberOf(id) < numberOf(log) {
			common = f.Through
		}
	}
	return common
}

func numberOf(log geo.CommitLog) uint64 {
	_, number, _ := log.Log.Bucket()
	return number
}
