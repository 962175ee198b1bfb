// Package verify checks that all holders of a CommitLog have the same entries at the same offsets, or finds the first
// offset at which they differ.
//
// Every holder recomputes the digests of aligned blocks of 1,024 offsets from its stored entries (Digester). Verify
// reads all holders concurrently, compares them block by block over their common range, and compares each whole block
// with the holder's seal. If a block differs, it reads that block again offset by offset.
//
// # Guarantees
//
// A Clean report means that every offset of Report.Compared was compared in every holder. A holder that is unreachable,
// stops early or replies with the wrong range makes the report Incomplete, never Clean. Offsets that some holder no
// longer has, or does not have yet, are listed as not comparable, and a holder that trims during verification is
// distinguished from one that lost entries. Equal digests mean equal subject, header, body, time and offset, barring a
// collision in the first 128 bits of SHA-256.
//
// Memory is bounded regardless of the log's length: a few stretches per holder, and the details of at most Drill
// blocks.
//
// # Concurrency
//
// Verify starts one goroutine per holder and waits for all of them before it returns. A Digester is not safe for
// concurrent use. All other types are values.
//
// # Testing
//
// Implement Holder over a slice of entries with Digest, as this package's tests do.
package verify
