package serving

import "slices"

// Offer has one region's answers for the logs that a client uses. Offers that are compared list the same logs in the
// same order.
type Offer []Answer

// Adds reports whether o accepts or delivers a log that other does not.
func (o Offer) Adds(other Offer) bool {
	for i, a := range o {
		if a.Accepts && !other[i].Accepts {
			return true
		}
		if a.Delivers && !other[i].Delivers {
			return true
		}
	}
	return false
}

// Covers reports whether o serves every log that works in other. A log that is stale only in o does not count as served.
func (o Offer) Covers(other Offer) bool {
	for i, a := range o {
		if a.Stale && other[i].Accepts && !other[i].Stale {
			return false
		}
	}
	return !other.Adds(o)
}

// Beats reports whether a client gains by moving from other to o. If the same logs work in both, one must be degraded
// only in other, and none only in o.
func (o Offer) Beats(other Offer) bool {
	if !o.Covers(other) {
		return false
	}
	if o.Adds(other) {
		return true
	}
	gains := false
	for i, a := range o {
		if a.Degraded && !other[i].Degraded {
			return false
		}
		if other[i].Degraded && !a.Degraded {
			gains = true
		}
	}
	return gains
}

// Choose returns the index of the offer that a client should use. offers are in the order of its preference, and current
// is the index of the one that it uses now. The result is the first offer that covers the current one, and that no other
// offer beats.
func Choose(offers []Offer, current int) int {
	return slices.IndexFunc(offers, func(o Offer) bool {
		beats := func(other Offer) bool { return other.Beats(o) }
		return o.Covers(offers[current]) && !slices.ContainsFunc(offers, beats)
	})
}
