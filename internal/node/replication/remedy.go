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
	// remedyWriteOff means that corruption has destroyed entries before they were replicated. Links cannot pass them until the
	// origin has recorded the loss.
	remedyWriteOff
	// remedyOperator means that no holder has the entries. A backup or a misplaced file may.
	remedyOperator
)

// damageFacts describe a copy after an attempt to restore its entries in place.
type damageFacts struct {
	// missing are the offsets that are still missing.
	missing geo.Ranges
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
	case f.failed:
		return remedyRetry
	case len(f.holders) == 0:
		return remedyOperator
	}
	anyHolder := func(matches func(geo.Extent, geo.Ranges) bool) bool {
		return slices.ContainsFunc(f.holders, func(s mirror.HolderState) bool { return s.Exists && matches(s.Extent, s.Lacking) })
	}
	hasSome := func(e geo.Extent, missing geo.Ranges) bool {
		return len(geo.Minus(f.missing.Intersect(e.Range()), missing)) > 0
	}
	reachedLast := func(e geo.Extent, _ geo.Ranges) bool { return e.Last >= f.missing[len(f.missing)-1].Last }
	switch {
	case anyHolder(hasSome): // it has deleted them, and the record is on its way
		return remedyRetry
	case f.corrupt && f.soleWriter && !anyHolder(reachedLast):
		return remedyWriteOff
	}
	return remedyOperator
}
