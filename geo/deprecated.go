package geo

// Deprecated: Use [LastHeartbeat].
type LastWord = LastHeartbeat
