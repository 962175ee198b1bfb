// Package journals stores geomq's internal records, such as deletions and the entries that a log has lost.
//
//	j, err := journals.Open(ctx, home, journals.Config{Name: "DELETIONS-ORDERS@us-east", Flush: true})
//	seq, err := j.Put(ctx, "key", data)
//
// A journal is a stream with at most one record per key; the first write wins. Clients can read it but not write it,
// because its ingest subject contains a token.
//
// # Rules
//
// Put is idempotent: the same data returns the existing sequence, and different data returns ErrTaken. Append is
// conditional on the journal's last sequence, and returns a *jsapi.FencedError after a concurrent write. With
// Config.Flush, a write returns only when it is on this server's disk.
//
// # Failure
//
// After an error the record may or may not exist, and the call can be repeated.
package journals
