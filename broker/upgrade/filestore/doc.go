// Package filestore reads the files in which nats-server stores a stream, and those that geomq up to 0.5.0 kept beside them.
//
//	meta, err := filestore.ReadMeta(dir, spare)
//	files, err := filestore.Scan(ctx, dir, isCompacted, progress)
//	for m, err := range files.Read(ctx) { … }
//
// No server may have the stream open. Only ForgetFloor changes a file. The server truncates a file at its first invalid record, whereas
// this reader continues at the next valid one, and reports the offsets in between as damage.
//
// # Files
//
//	meta.inf, meta.sum  the configuration as JSON, and its checksum
//	msgs/N.blk          the messages
//	msgs/index.db       the sequences that had a message when the server last wrote it
//	obs/NAME/           a consumer: meta.inf, and its state in o.dat
//	bounds              the lowest offset that retention has not removed, and the last one that was written
//	lost-front          the offsets before the first message that were lost, and not repaired
//
// Without a current index, messages that a limit has removed from a file are read again, as by the server. The same limit then
// removes them.
package filestore
