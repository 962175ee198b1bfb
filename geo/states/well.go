package states

// A producer that has left its region asks at WellSubject and the name of a region whether it may go there. Any node
// answers Well if that region is Up as far as it knows, and if it is ready itself where the region is its own; else why not.
const (
	WellSubject = "GEOMQ.API.WELL."
	Well        = "well"
)
