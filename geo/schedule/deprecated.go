package schedule

// Deprecated: Use [Kind.IsOutcome].
func (w Kind) Ends() bool { return w.IsOutcome() }
