// Package blocks maintains the block files of a broker's logs, so that recovery costs what was damaged and not the whole log.
//
// A [Manager] does the following:
//
//   - It inspects the files before each server start, and salvages corrupt ones before the server truncates them.
//   - It records each log's floor and end, so that a lost file does not pass for retention and no offset is reused.
//   - It keeps the checkpoints from which [RecoverIndexes] updates the indexes after a kill, and turns compression on.
//
// A [Copy] checks this broker's files of one log, and puts fetched entries in place of missing or corrupt ones. In a
// cluster, it fetches them from the other brokers.
//
// Whether an offset is missing or was deleted is the caller's decision; see geo.Classify. Compacted logs are not handled. Package
// private has the file formats.
//
// # Bounds
//
// The file "bounds" of each copy has three values. The floor is the lowest offset that retention has not removed.
//
//   - The floor and its block file are written before retention removes a file, before a trim, and once a second. They
//     are not synced, and are used after a stop or a kill.
//   - A reserved floor lies ten seconds of retention ahead. It is synced when retention approaches the end of a file,
//     and is used after a power cut and in a copied directory.
//   - The last offset is written before each acknowledgement with flush sync, and otherwise once a second. It is not
//     synced. After a power cut, the ceiling of package checkpoint bounds the end instead.
//
// If the file is unreadable, the server's index is used, provided that it is current. Offsets that are missing from the
// floor on are noted in the file "lost-front". They count as part of the log until they are restored, retention removes
// a later entry, or all other holders have trimmed them. So do the entries that outdated limits remove at the start of a node that
// has missed a longer retention.
//
// The bounds have two limits. If retention accelerates more than fivefold just before a power cut, files that it has
// removed may be reported as lost. If an origin with flush async is killed, and its newest file is then cut at the end of a
// record or sector, the loss of the entries of its last second is noticed only if another region has them. Otherwise their
// offsets are reused.
//
// # Corrupt files
//
// The server truncates a file at its first invalid record, which would erase the intact entries behind it. The Manager
// therefore checks a file before the server reads it: at a start, when the server warns of invalid record lengths, and
// within a second if the newest file has shrunk or is gone. It copies a corrupt file to the directory "damaged", and
// replaces the unreadable bytes with padding. Only the entries in those bytes are lost. Their offsets are then an
// ordinary hole, and the copy is removed when no hole is left. A sector that the disk cannot read counts as zeros. A
// removed file that is still open is written again.
//
// A running server gives no warning if a file ends at the start of a record, or if only the offset of a record is
// corrupt. It then truncates the file without a copy, and the entries behind the damage must come from another holder.
// If that moves the end of the log backwards, the end is restored within a second. If a producer is faster, its message
// is removed instead of acknowledged, and the broker restarts.
//
// With the option compress, the server compresses each full file with S2. Each region decides that for itself, and the
// files stay readable if the option is turned off. One changed byte makes the rest of such a file unreadable, and the
// server then does not load the stream. Before a start, a corrupt compressed file that the server will read is
// therefore replaced by one with its readable entries.
//
// # Holes in a cluster
//
// A leader with a hole can pass it on, because a follower that is far behind deletes what the leader's Raft snapshot
// omits. A broker therefore does not lead a log from when it finds a hole until it has a snapshot without it, unless no
// other broker is elected within 5 s. If a snapshot was sent just before the hole was found, the follower repairs
// itself too.
//
// # Index checkpoints
//
// The server rejects its index after any later write, and then reads every file twice. Each log of 1 MB or more
// therefore has a checkpoint, with a copy of the index and hard links to the 32 oldest files. It is renewed after four
// files were added or removed, or after 30 s if any was. Space that retention has freed is released only then. After a
// kill, the index is updated from the files that have changed. The server reads the whole log instead in these cases:
//
//   - The file system was mounted again, a sync has failed, or the directory is a copy.
//   - A purge has emptied the log, or files without a link were removed or compacted.
//   - The newest file or a changed one is corrupt, or the counts of subjects and entries differ.
//   - This is the third unclean shutdown in a row, which may be a crash loop that a corrupt file causes.
//   - The log has more than a million distinct subjects. Producers would wait too long while its index is written.
//
// A start that reads the whole log may bring back entries of the oldest file that a limit on size or count had removed,
// if deletions have made room for them since. Every start also reads the entries of the last dedupe_window.
//
// # Searching by subject
//
// In a log of 1 MB or more, each full file gets a summary, subjects/N.sum, with a 4-byte hash of each distinct subject.
// [Copy.Search] skips the files without a matching hash. A file without a summary is read, and gets one then. The first
// search in a log that an earlier release wrote therefore reads all files between the first and the last match.
//
// Summaries are hints, and may be deleted. If a search finds another number of entries than the index has, it reads the
// skipped files too.
//
// # Concurrency
//
// The server calls [Manager.Unloadable] while it holds the locks of a block, and possibly of its store and stream. Nothing may
// therefore wait for one of those locks while it holds the Manager's.
//
// # Failure
//
// A block file is replaced atomically, and only by one that has all its readable messages. Only unreadable bytes are overwritten in
// place. A loss is recorded before the evidence for it is removed. If a checkpoint cannot be used for any reason, the index is
// dropped and the server reads all blocks.
package blocks
