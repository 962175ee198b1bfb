// Package checkpoint stores the state that a node needs after a crash to assess its own disk: a shutdown marker that
// records whether the tails of its logs can be trusted, and checkpoints that bound the offsets that may have been
// acknowledged.
//
// # Shutdown marker
//
// After a start, a Marker reports whether a log's tail is complete. It is if the log was opened in this directory
// before, and nothing since could have lost unsynced writes. A clean shutdown loses nothing. Neither does a process
// crash, provided that the file system has stayed mounted, because the page cache belongs to the mount and not to the boot. If
// the system does not identify its mounts, only a clean shutdown counts. A failed fsync or a copied directory always may
// have lost writes. A log stays unclean until Settle, across any number of crashes and clean shutdowns. The Marker stores why
// a log is unclean, and [CauseOf] decodes that reason.
//
// A directory is considered a copy if its file "identity" has a different inode, creation time or modification time,
// or if its volume has a different ID. For a volume without an ID, a different device number within one boot counts
// instead. A directory is also a copy if its marker was copied over a newer one.
//
// A volume that was reverted in place looks like the original. That needs a new mount, so after one each log is unverified
// until its recovery has queried the other regions.
//
// # Checkpoints
//
// A Checkpoint guarantees that nothing more than Margin beyond its Ceiling has been acknowledged. The broker enforces that for a log with
// one copy. For a replicated log, Seen must be called often enough.
//
// WatchTails watches the last offsets of a node's open logs, and reserves offsets ahead of them in each log's
// checkpoint. After a power cut, the checkpoint bounds the offsets that may have been used.
//
// For a replicated log, that suffices if a checkpoint reaches the disk within 0.1 s, and an idle log does not jump to more than
// 300,000 entries per second. watch.go has the calculation. An idle log is not queried if another
// component, such as its sealer or a link's source, has seen its extent in the last two seconds. Neither is a log whose
// last offset another broker of the cluster reports.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. The broker's lock on the directory ensures that only one process uses it.
//
// One goroutine calls WatchTails. An unresponsive log does not delay the others. A failure to write a checkpoint is
// logged once and retried.
//
// Every write is atomic: a new file is written, synced and renamed, and its directory is synced. If that fails, for
// example on a full disk, the old file stays valid and the call returns an error. A corrupt or truncated file is
// treated as missing, which is safe in both cases: no marker means unclean, and no checkpoint means no bound on which a
// new epoch could wrongly rely. [Load] leaves that decision to its caller, and returns the errors of sys.LoadFile.
package checkpoint
