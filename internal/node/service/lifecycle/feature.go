package lifecycle

import (
	"context"
	"errors"
	"fmt"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// Feature is something that keeps state for a region or a log.
type Feature interface {
	// Name identifies the feature in plans and in --accept-loss.
	Name() string
	// Assess returns what the feature holds that op affects, and what op would do to it. It changes nothing.
	// It returns an error, never an empty result, if it cannot tell.
	Assess(ctx context.Context, op Operation) ([]Consequence, error)
	// HandOver is called after the local region was drained. It blocks until other regions can continue the work.
	HandOver(ctx context.Context) error
	// Recovery describes how the state derived from log is rebuilt after a truncation, repair or restore, or
	// returns "" if there is none. The feature must detect these itself, since they also occur while it is not running.
	Recovery(log *logs.Log) string
}

// Definer is a Feature whose definitions are stored in the control log of the region that issued them.
type Definer interface {
	// RecordKind is the kind of those records.
	RecordKind() control.Kind
	// Supersedes reports whether a is a newer definition than b. Both have the same key.
	Supersedes(a, b control.Record) bool
}

// Kind identifies an operation.
type Kind string

// The operations that consult features.
const (
	RegionAdd     Kind = "region add"
	RegionDrain   Kind = "region drain"
	RegionRemove  Kind = "region remove"
	RegionRebuild Kind = "region rebuild" // with --set-aside
	LogRetire     Kind = "log retire"
	LogRemove     Kind = "log remove"
	LogPurge      Kind = "log purge"  // removes the oldest entries, whatever they are
	LogDelete     Kind = "log delete" // removes entries that were selected by offset or subject
	LogQueues     Kind = "log queues"
	LinkPause     Kind = "link pause"
	LinkLimit     Kind = "link set" // with a rate limit
	Unconfigure   Kind = "restart"  // with a configuration that takes a log away from a region
)

// Operation describes a planned change.
type Operation struct {
	Kind Kind
	// Region is the origin of the affected logs. Log restricts the operation to one of them.
	Region geo.Region
	Log    geo.LogName
	// AcceptLoss is a comma-separated list of the features whose losses the operator accepts.
	AcceptLoss string

	// Stream and Offsets are the entries that LogPurge and LogDelete remove.
	Stream  *logs.Log
	Offsets geo.Ranges
	// Damage, for LogDelete, describes offsets that cannot be read or repaired. The operation records their loss.
	Damage string

	// Stored are the logs with entries on the region's disks, for LogRemove.
	Stored []geo.LogName

	// DisksLost and Without are the flags --lost and --without of RegionRemove. Remote are the logs of Region that
	// have replicas, but not in the local region.
	DisksLost bool
	Without   []geo.Region
	Remote    []configs.Log
}

// Covers reports whether the operation applies to a CommitLog.
func (op Operation) Covers(id geo.CommitLog) bool {
	if op.Stream != nil {
		return id == op.Stream.ID
	}
	return id.Origin == op.Region && (op.Log == "" || op.Log == id.Log)
}

// Abandons reports whether no region will work on the covered logs after the operation.
func (op Operation) Abandons() bool { return op.Kind == RegionRemove || op.Kind == Unconfigure }

func (op Operation) String() string {
	if op.Stream != nil {
		return fmt.Sprintf("%s %s", op.Kind, op.Stream.ID)
	}
	return fmt.Sprintf("%s %s", op.Kind, op.Region)
}

// Severity says how a consequence affects its operation.
type Severity int

const (
	// Notice is only listed in the plan.
	Notice Severity = iota
	// Pending is work in progress, which the operation waits for.
	Pending
	// Loss refuses the operation unless the operator accepts it.
	Loss
)

// Consequence is one effect of an operation on a feature.
type Consequence struct {
	Severity Severity
	Text     string
	// Remedy tells the operator how to avoid a loss or end a wait.
	Remedy string
}

// Noticef returns a Consequence of severity Notice.
func Noticef(format string, args ...any) Consequence {
	return Consequence{Text: fmt.Sprintf(format, args...)}
}

// NoReplica is the error of a feature that would have to read one of Operation.Remote.
func NoReplica(log configs.Log) error {
	return fmt.Errorf("this region has no replica of %s: send the command to one of %s, with --admin", log.Name, geo.Names(log.Regions))
}

// Lookup returns the local copy of log and its extent. The extent is empty if no copy has been created.
func Lookup(ctx context.Context, log *logs.Log) (logs.Stored, geo.Extent, error) {
	held, err := log.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) {
		return held, geo.Extent{}, nil
	}
	if err != nil {
		return held, geo.Extent{}, err
	}
	extent, err := held.Extent(ctx)
	return held, extent, err
}
