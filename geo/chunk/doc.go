// Package chunk is the unit in which a CommitLog stores, verifies, compresses and copies its entries. Links send it as a [Packed].
//
//	builder := chunk.NewBuilder(last, 256<<10)
//	builder.Add(&e)
//	builder.Cut()
//	encoded := chunk.Encode(nil, builder.Complete()[0], chunk.Zstd)
//	chunk.Seal(encoded, location)
//	...
//	err := chunk.Verify(encoded, location)
//	c, err := chunk.Decode(encoded, chunk.Entries)
//
// A chunk covers consecutive offsets. Its entries are all from one geo.Block, and its other offsets are holes. A marker is a chunk
// that has no entries, and states that its offsets are damage.
//
// An encoded chunk can be read at three costs. Its [Meta], which includes a [Summary] of its subjects, is not compressed. Its
// subjects, times and lengths are compressed apart from its headers and bodies. frame.go, format.go and summary.go have the byte formats.
// An [Index] lists the offsets of each subject in several chunks, for searches that a summary cannot answer.
//
// Invalid bytes yield [ErrCorrupt], and never a panic. The functions are safe for concurrent use, and share a bounded number of
// encoders and decoders. A Builder is not, but the chunks that it returns are immutable.
package chunk
