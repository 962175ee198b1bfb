package schedule

// Deprecated: Use [Kind.IsOutcome].
func (k Kind) Ends() bool { return k.IsOutcome() }
