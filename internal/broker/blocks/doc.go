// Package blocks maintains the block files of a broker's logs, so that recovery costs what was damaged and not the whole log.
//
// A [Manager] does the following:
//
//   - It inspects the files before each server start, and salvages corrupt ones before the server truncates them.
//   - It records each log's floor and end, so that a lost file does not pass for retention and no offset is reused.
//   - It keeps the checkpoints from which [RecoverIndexes] updates the indexes after a kill, and turns compression on.
//
// A [Copy] checks this broker's files of one log, holds its consumers back, and puts fetched entries in place of missing or
// corrupt ones. In a cluster, it fetches them from the other brokers.
//
// Whether an offset is missing or was deleted is the caller's decision; see geo.Classify. Compacted logs are not handled. Package
// private has the file formats.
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
