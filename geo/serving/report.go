package serving

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"geomq/geo"
	"geomq/geo/states"
)

const (
	// VersionHeader is the header of a readiness response that has the Version of the node's Report. It is missing if the
	// node serves no clients.
	VersionHeader = "Geomq-Logs"
	// Parameter is the query parameter of a readiness request that selects the Report instead.
	Parameter = "logs"
)

// Report has a node's answers for the logs that its region stores. It is immutable.
type Report struct {
	// State is the region's failover state. Logs does not reflect it, because gateways follow the regions' states without
	// the delay that they apply to answers.
	State states.State `json:"state"`
	// Isolated is set if Facts.Isolated applies to any log.
	Isolated bool                `json:"isolated,omitempty"`
	Logs     map[geo.LogName]Log `json:"logs"`
}

// Log is an element of a Report.
type Log struct {
	Answer
	Topics  []geo.Topic `json:"topics"`
	Aliases []string    `json:"aliases,omitempty"`
}

// Version returns a text that changes whenever the report does.
func (r *Report) Version() string {
	text, _ := json.Marshal(r) // plain data
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}
