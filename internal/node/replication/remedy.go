package replication

import (
	"slices"

	"geomq/geo"
	"geomq/mirror"
)

// remedy is the next step for a copy that is missing entries. Origins and replicas first try to restore them in place, and then
// follow the remedy.
type remedy int

const (
	// remedyNone means that nothing is missing.
	remedyNone remedy = iota
	// remedyRetry means that a holder has or may have the entries.
	remedyRetry
	// remedyRebuild means that the files cannot take the entries. The scrubber patches the sealed blocks, and the next recovery
	// fetches the whole log.
	remedyRebuild
	// remedyTrim means that the entries were the oldest, and that all other holders have trimmed them too.
	remedyTrim
	// remedyWriteOff means that corruption has destroyed entries before they were replicated. Links cannot pass them until the
	// origin has recorded the loss.
	remedyWriteOff
	// remedyOperator means that no holder has the entries. A backup or a misplaced file may.
	remedyOperator
)

// damageFacts describe a copy after an attempt to restore its entries in place.
type damageFacts struct {
	// missing are the offsets that are still missing, and front those among them that precede the first stored entry.
	missing geo.Ranges
	front   geo.Range
	// expired indicates that outdated limits have removed the front, and not damage.
	expired bool
	// notInPlace indicates that the entries cannot be put into the existing files.
	notInPlace bool
	// failed indicates that a holder did not respond, was not usable, or could not send what it has. Otherwise holders has the reply
	// of every other holder.
	failed  bool
	holders []mirror.HolderState
	// corrupt indicates that a file had corrupt bytes, and soleWriter that this node alone stores and recovers the origin.
	corrupt, soleWriter bool
}

// chooseRemedy chooses the remedy. It never gives an entry up while a holder may have it.
func chooseRemedy(f damageFacts) remedy {
	switch {
	case len(f.missing) == 0:
		return remedyNone
	case f.notInPlace:
		return remedyRebuild
	case f.failed:
		return remedyRetry
	case len(f.holders) == 0 && !f.expired:
		return remedyOperator
	}
	anyHolder := func(matches func(geo.Extent, geo.Ranges) bool) bool {
		return slices.ContainsFunc(f.holders, func(s mirror.HolderState) bool { return s.Exists && matches(s.Extent, s.Lacking) })
	}
	coversFront := func(e geo.Extent, _ geo.Ranges) bool { return e.First <= f.front.Last }
	hasSome := func(e geo.Extent, missing geo.Ranges) bool {
		return len(geo.Minus(f.missing.Intersect(e.Range()), missing)) > 0
	}
	reachedLast := func(e geo.Extent, _ geo.Ranges) bool { return e.Last >= f.missing[len(f.missing)-1].Last }
	switch {
	case f.front.Len() > 0 && !anyHolder(coversFront):
		return remedyTrim
	case anyHolder(hasSome): // it has deleted them, and the record is on its way
		return remedyRetry
	case f.expired && f.front.Len() > 0:
		return remedyTrim
	case f.corrupt && f.soleWriter && !anyHolder(reachedLast):
		return remedyWriteOff
	}
	return remedyOperator
}
