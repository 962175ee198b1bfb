package chaos

// Cut is a kind of network fault between two regions.
type Cut string

const (
	// CutReset resets all existing and new connections.
	CutReset Cut = "reset"
	// CutBlackHole silently drops all bytes in both directions. Existing connections stay dead after Heal. New
	// connections receive nothing until Heal.
	CutBlackHole Cut = "black hole"
	// CutOneWay drops bytes in one direction. Connections that lost data stay dead in that direction after Heal.
	CutOneWay Cut = "one way"
	// CutHalfOpen resets one end of every connection, like a host that lost its TCP state. The other end stays open and
	// receives nothing. New connections are unaffected.
	CutHalfOpen Cut = "half open"
)
