package apiserver

import (
	"time"

	"geomq/geo/gateway"
	"geomq/geo/serving"
	"geomq/internal/admin/api"
)

// Backend is the state of the node that the server itself needs, to report status, readiness and metrics, and to forward
// and audit requests. Everything else is in api.Handlers. It must be safe for concurrent use.
type Backend interface {
	// Local returns this node's view: its region's logs, the links it runs, and the regions and nodes seen in gossip.
	// It uses cached state and does not wait for the network. The server fills in API, Scope and Verdict.
	Local() api.Status
	// LocalOf is like Local but includes only the log of the given stream, and no links or other lists.
	LocalOf(stream string) api.Status
	// Regions returns Local().Regions without querying a broker. Gateways call it every second.
	Regions() []api.Region
	// Links returns Local().Links without querying a broker, so it can be polled.
	Links() []api.Link
	// Peers lists all nodes seen in gossip, including this one, which is marked Self.
	Peers() []api.Node
	// Ready returns nil if every configured local log is open and gossip is running, and otherwise an error that
	// describes what is missing.
	Ready() error
	// Report tells gateways which logs the node serves. It returns nil if the node serves no clients. ready is whether
	// Ready has just succeeded.
	Report(ready bool) *serving.Report
	// Lease returns the time left on this node's master lease. elected is false if the region has no election.
	Lease() (left time.Duration, elected bool)
	// Brakes returns the backpressure that gateways should apply to producers of this region's logs.
	Brakes() []gateway.Throttle
	// RecordOperation stores an audit record. It must not block.
	RecordOperation(api.OperationRecord)
	// LastBackup returns the time of the last api.BackupDoneRequest for the node's region, or the zero time.
	LastBackup() time.Time
}
