package certs

// Deprecated: Use [Rejection].
type Stranger = Rejection
