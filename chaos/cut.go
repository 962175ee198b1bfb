package chaos

// Cut says how a path between two regions breaks.
type Cut string

const (
	// CutReset ends every connection by a RST, and every new one at once.
	CutReset Cut = "reset"
	// CutBlackHole swallows all bytes in both directions and tells nobody. What
	// was connected stays silent for ever, also after the heal; who connects
	// hears nothing until the heal.
	CutBlackHole Cut = "black hole"
	// CutOneWay swallows the bytes in one direction only. Connections that lost
	// some stay silent in that direction, also after the heal.
	CutOneWay Cut = "one way"
	// CutHalfOpen takes one end of every connection away by a RST, as a machine
	// does that has forgotten it; the other end stays open, silent for ever. New
	// connections are none the worse.
	CutHalfOpen Cut = "half open"
)
