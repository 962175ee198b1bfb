package api

// Election is the state of the master election in a region with mode async.
type Election struct {
	// Term is the last term in which the node voted.
	Term uint64 `json:"term"`
	// Text explains why there is no master, if there is none.
	Text string `json:"text,omitempty"`
}
