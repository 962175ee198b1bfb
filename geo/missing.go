package geo

// Reasons are the recorded reasons for which offsets of a log have no entry. Retention is not among them: it moves the log's floor,
// the lowest offset that must exist.
type Reasons struct {
	// Epochs explains the offsets between two epochs.
	Epochs Epochs
	// Deleted are the offsets of the deletion records, and Accepted those whose loss an operator has accepted.
	Deleted, Accepted Ranges
}

// Explained returns the offsets that have a reason.
func (r Reasons) Explained() Ranges { return Union(r.Epochs.Skipped(), r.Deleted, r.Accepted) }

// Classify returns the missing offsets among those that have no entry in a copy of a log. An offset is missing if it is not below
// the floor and has no reason. Everything that reports or repairs damage uses this definition.
func Classify(absent Ranges, floor Offset, reasons Reasons) (missing Ranges) {
	trimmed := Ranges(nil).Add(Range{First: 1, Last: max(floor, 1) - 1})
	return Minus(absent, Union(trimmed, reasons.Explained()))
}
