package gossip

// Deprecated: Use [Duplicate].
type Rival = Duplicate
