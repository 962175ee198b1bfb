package gossip

// Deprecated: Use [Duplicate].
type Rival = Duplicate

// Deprecated: Use [Members.Duplicates].
func (m *Members) Rivals() (duplicates []Duplicate, complete bool, changed <-chan struct{}) {
	return m.Duplicates()
}

// Deprecated: Use [Responder].
type StandIn = Responder

// Deprecated: Use [NewResponder].
func Stand(address, member string, key []byte) (*Responder, error) {
	return NewResponder(address, member, key)
}
