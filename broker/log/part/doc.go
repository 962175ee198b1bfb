// Package part is the interface between the storage of a part and its readers. A part is one origin's queue of a log.
//
//	store, err := stores.Open(id)
//	checked := part.NewChecked(id, store, reasons)
//	err = checked.Read(offsets, part.Canonical, func(e *entry.Entry) bool { ... })
//
// # Holes
//
// A hole is a range of offsets without a readable entry. A [Store] reports every hole, and does not know why it exists. Links,
// repairs and checks read a Store directly, and decide for themselves how to continue.
//
// A reader that delivers or derives messages uses [Checked], which has one rule for each offset: return the entry, pass a hole that
// has a recorded reason, or report the damage and stop. The reader then retries at that offset, until a repair has restored the
// entry or its loss has been recorded.
//
// # Searches
//
// The methods that search and count use an index, which does not know the subject of a damaged entry. Their results are complete
// only for offsets that [Checked.Damaged] does not return. Matching also returns the holes that it has passed.
package part
