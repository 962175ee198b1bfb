package checkpoint

import (
	"time"

	"geomq/geo"
)

// Facts are the origin's local knowledge at the start of recovery.
type Facts struct {
	Log geo.CommitLog
	// Own is the extent of the origin's log. An empty table is treated as that of a new log.
	Own geo.Extent
	// Fresh is set if the log did not exist when the broker started, or is empty and was never open. Own is then
	// empty or zero.
	Fresh bool
	// HasAllLogs is set if the data directory has a checkpoint of each log that the region had opened by the time in Unverified, or
	// by now if that is zero. It is not set while a directory that started empty catches up.
	HasAllLogs bool
	// TailSafe is set if no acknowledged entry can be missing at the end of Own. Otherwise UncleanReason gives the reason as a
	// clause ("its machine lost power"). The tail of a fresh log is never safe.
	TailSafe      bool
	UncleanReason string
	// Deletions is the number of the last deletion that the origin has recorded.
	Deletions uint64
	// Checkpoint is the origin's fsynced checkpoint. It is written before producers are admitted, so every log that was ever
	// open here has one.
	Checkpoint Bounds
	// Others are the other regions that should hold the log.
	Others []geo.Region
	// Nodes are those of Others that are nodes of the origin's own region. They confirm nothing.
	Nodes []geo.Region
	// QueryTimeout bounds the wait for other regions if the tail is intact, and RecoveryTimeout if it may be lost.
	QueryTimeout, RecoveryTimeout time.Duration
	// Confirmers is the number of other regions that have each acknowledged entry, or 0. If the tail may be lost, the log
	// waits beyond RecoveryTimeout while that many regions are unreachable, because only they may have some entries.
	Confirmers int
	// Margin is the minimum gap before a new epoch: the entries that can be acknowledged in 10 s at peak rate. It is
	// raised to the minimum that recovery uses.
	Margin uint64
	// RestoredFrom is the time of the backup or disk image that the log comes from, or zero. A new epoch then skips
	// geo.GrowthBound for the time between the log's last known state and Now.
	RestoredFrom, Now time.Time
	// Unverified is zero if the volume has stayed mounted since the log was last open. Otherwise it may have been reverted in place
	// to a snapshot of that time or later, which only the other regions can reveal.
	Unverified time.Time
	// Backup means that the log comes from a backup and has not been open since.
	Backup bool
	// Hint is a number that no earlier recovery has used, e.g. the Unix time. It becomes the epoch number if some
	// regions are unreachable.
	Hint uint64
	// MinEpoch is the minimum epoch number, which a newly elected master was given. If it is 0, the log stays in its epoch
	// where possible.
	MinEpoch uint64
	// Opened are the epochs that earlier masters were allowed to start. They are added to the table even if no region
	// reports them, so that a holder of their entries can find out where they ended.
	Opened geo.Epochs
	// Migrating is set while the log is being migrated from another server's stream and accepts no producers. A lost tail is
	// copied again, with the same entries at the same offsets, so the log stays in its epoch.
	Migrating bool
}

// Bounds are the limits that an origin's checkpoint puts on the end of its log.
type Bounds struct {
	Known bool
	// Seen is the log's end at the checkpoint; all entries through it were acknowledged. None after Ceiling was.
	Seen, Ceiling geo.Offset
	// Flushed is set if the local copy has received every acknowledged entry: they were fsynced before they were
	// acknowledged, or the previous master has handed them over.
	Flushed bool
	// Stale is set if the checkpoint comes from a restored directory, so the log continued after it for an unknown
	// time.
	Stale bool
	// Removed is set if an operator has since removed the log here, so its entries do not count as lost.
	Removed bool
}
