package states

// A producer that has failed over sends a request to WellSubject plus a region's name to find out whether it may fail
// back. Any node replies Well if it considers that region Up and, for its own region, is ready itself. Otherwise it
// replies with the reason.
const (
	WellSubject = "GEOMQ.API.WELL."
	Well        = "well"
)
