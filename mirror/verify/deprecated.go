package verify

// Deprecated: Use [MissingRange].
type Lacking = MissingRange
