package dedupe

import (
	"geomq/geo"
	"geomq/geo/entry"
)

// Deprecated: Use [Class].
type Verdict = Class

// Deprecated: Use [Horizon.Classify].
func (h *Horizon) Judge(c Copy) Finding { return h.Classify(c) }

// Deprecated: Use [Recent.Classify].
func (r *Recent) Judge(e *entry.Entry, digest entry.Digest) Class { return r.Classify(e, digest) }

// Deprecated: Use [Span].
type Stretch = Span

// Deprecated: Use [TrailAfter].
func TrailBehind(offset geo.Offset) Trail { return TrailAfter(offset) }
