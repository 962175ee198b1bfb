// Package export serves a region's data to backup clients.
//
// # Format
//
// Entries are written to a file or byte stream in the frame format of replication links. Each frame has a length prefix
// and a checksum, and a zero length terminates the stream.
//
//	w := export.NewFrameWriter(to)
//	err := w.Add(&e) // in ascending order; offsets may be skipped
//	err = w.Close()  // writes the terminator, without which the stream is invalid
//
//	for entries, err := range export.ReadFrames(from) { … }
//
// # Guarantees
//
// A Saver serves everything that is needed to rebuild the region: streams with their consumers, and the files in the
// data directory that a node reads before any log. The gossip key, private keys and other secrets are excluded. A
// backup of a running region is consistent if logs are read before geomq's own records, because the record that
// explains a hole is written before the hole appears.
//
// # Concurrency
//
// A Saver is read-only and safe for concurrent use. Frame writers and readers are not safe for concurrent use.
package export
