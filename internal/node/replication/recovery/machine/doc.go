// Package machine decides how an origin recovers one of its logs at startup: which entries to fetch from other regions,
// which regions to wait for, and whether to start a new epoch.
//
// After a restart, a log may be shorter than it was. A power failure loses unsynced writes, a restored image loses
// more, and a new disk loses everything. Clients have seen the lost offsets, and other regions may hold their entries,
// so writing there again would reuse offsets.
//
// # Guarantees
//
//   - A log accepts no writes until all regions have reported where their copies end, unless its tail is known to be
//     intact or Facts.RecoveryTimeout has passed. Facts.Confirmers can extend that wait.
//   - If neither the origin nor a responding region has a record of the log, it waits for all regions or an operator.
//     A directory with Facts.HasAllLogs is such a record: it shows that the log was empty.
//   - If an outdated origin ends with entries that differ from a replica's, and nothing shows that they were committed, they
//     move to the ledger, and the log is fetched again.
//   - Entries that a responding region has and the origin does not are first fetched at their original offsets.
//   - If a log with a doubtful tail has gaps in the middle, they are filled from other regions. No entry that exists
//     only at the origin is discarded, and only entries that no region has are written off.
//   - If the tail may be lost, the log always continues in a new epoch. It starts after every offset that a region
//     reported or the origin's checkpoint reserved, so no offset is reused. Entries that may have been acknowledged and
//     are lost are counted.
//   - If the checkpoint is missing or outdated, the epoch also skips geo.GrowthBound for the time since the last known end.
//   - A volume that was mounted again may have been reverted to a snapshot, with its checkpoint. The log then trusts them only
//     if all regions respond, and none has seen a later end.
//   - The new epoch extends the longest table that is consistent with the origin's. If a region is unreachable or has
//     diverged, the epoch number comes from Facts.Hint. Two incarnations of a log therefore never share an epoch: they
//     conflict on first contact and are never merged.
//
// # Usage
//
// The caller keeps the log closed, and queries the regions in Facts.Others until they respond. It passes every event to
// Machine.Step and executes the Decision, whose outcome is the next event:
//
//	Wait      query again, tick     ▶ Response, NoResponse, Tick, Override
//	Compare   fetch, compare        ▶ Compared
//	PullBack  run a link            ▶ PulledBack or PullFailed
//	NewEpoch  retire, record, skip  ▶ Executed
//	Finish    skip                  ▶ Executed
//	WriteOff  record deletions      ▶ ScanResult
//	Rebuild   save, delete, create  ▶ ScanResult
//	PutBack   append                ▶ PutBackDone
//	Open      admit producers
//
// If Machine.NeedsScan is true, the caller first scans its log for gaps and sends ScanResult.
//
// A tail is intact only if the log has been open since the event that made it doubtful. The caller therefore keeps a
// durable flag per log. It sets the flag once the log is open, and clears it before executing a decision while
// Machine.UncleanReason is not empty, so that an interrupted recovery is not mistaken for an intact tail. Before it admits
// producers, it writes the checkpoint that becomes Facts.Checkpoint at the next start.
//
// Likewise, while Machine.UncleanReason is not empty, the checkpoint must reserve Machine.Floor before a decision is executed.
// Otherwise a later recovery that cannot reach the same regions would start its epoch too low. If Machine.MayHaveLostRecords is
// true, the caller fetches and applies deletions before it admits producers, and numbers no new deletion until all
// regions have reported theirs.
//
// # Concurrency and failure
//
// A Machine uses no clock, does no I/O and never fails. It is not safe for concurrent use. A decision repeats until an
// event changes it, so a lost outcome can simply be sent again. Tests simulate a crash by creating a new Machine from
// the current facts.
package machine
