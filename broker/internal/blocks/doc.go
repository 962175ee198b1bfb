// Package blocks maintains the block files of a broker's logs, so that recovery costs what was damaged and not the whole log.
//
// A [Manager] prepares the files before each server start, keeps the checkpoints from which [RecoverIndexes] updates the
// indexes after a kill, and turns compression on. A [Copy] checks this broker's files of one log, and puts fetched entries
// in place of missing or corrupt ones. In a cluster, it fetches them from the other brokers.
//
// Whether an offset is missing or was deleted is the caller's decision. Compacted logs are not handled. Package private
// has the file formats.
//
// # Failure
//
// A block file is replaced atomically, and only by one that has all its readable messages. If a checkpoint cannot be used
// for any reason, the index is dropped and the server reads all blocks.
package blocks
