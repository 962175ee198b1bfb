package importer

// Deprecated: Use [Result.Truncated].
func (r *Result) BrokeOff() bool { return r.Truncated() }
