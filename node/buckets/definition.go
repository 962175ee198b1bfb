package buckets

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// Definition is a bucket as an order left it.
type Definition struct {
	Bucket geo.Bucket `json:"bucket"`
	// Number is that of its log. Every order has a higher one, so that no log is written twice.
	Number  uint64     `json:"number"`
	Home    geo.Region `json:"home"`
	History int        `json:"history"`
	Deleted bool       `json:"deleted,omitempty"`
	// Former are the logs that the bucket had at other homes, the newest last.
	Former []Former `json:"former,omitempty"`
	// Floor is above every revision of the deleted buckets of this name. A bucket that is created again continues
	// after it, so that watchers miss no put and an old revision never matches a new value.
	Floor geo.Offset `json:"floor,omitempty"`
}

// Former is a log that a bucket had.
type Former struct {
	Log string `json:"log"`
	// Through is how far the next log has what is in it.
	Through geo.Offset `json:"through"`
}

// mostFormer is how many former logs a definition names: who was away for more homes counts from the oldest.
const mostFormer = 20

// Log is where the bucket's home writes it.
func (d Definition) Log() geo.CommitLog {
	return geo.CommitLog{Log: d.Bucket.Log(d.Number), Queue: geo.SoleQueue, Origin: d.Home}
}

// replaces tells whether d counts where both are known. Two that were ordered in different regions at the
// same moment have one number: every region takes the same one of them.
func (d Definition) replaces(e Definition) bool {
	return cmp.Or(cmp.Compare(d.Number, e.Number), cmp.Compare(d.Home, e.Home)) > 0
}

// outlives tells whether a log is one that the bucket had before. One that could replace d's is in the making: a new
// home is recorded when its log is whole, and other brokers see the log first.
func (d Definition) outlives(log geo.CommitLog) bool {
	bucket, number, is := log.Log.Bucket()
	if !is || bucket != d.Bucket {
		return false
	}
	return d.replaces(Definition{Number: number, Home: log.Origin}) || d.Deleted && number == d.Number
}

// at is the bucket with another home, which has what d's log holds up to through.
func (d Definition) at(home geo.Region, through geo.Offset) Definition {
	next := d
	next.Number, next.Home = d.Number+1, home
	next.Former = append(slices.Clone(d.Former), Former{d.Log().Stream(), through})
	next.Former = next.Former[max(0, len(next.Former)-mostFormer):]
	return next
}

// begins is how far the bucket's log has to have come in a region to show all that the one before had.
func (d Definition) begins() geo.Offset {
	if len(d.Former) == 0 {
		return 0
	}
	return d.Former[len(d.Former)-1].Through
}

// through is how far the bucket has what is in a log that it had before. One that it doesn't name was made at
// the same moment as another one, which counts: the two have in common what the log before them had.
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
