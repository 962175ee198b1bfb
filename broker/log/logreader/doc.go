// Package logreader follows a log from any broker of its region.
//
//	r, err := logreader.Open(source, info, from, window)
//	defer r.Close()
//	entries, err := r.Next(ctx)
//
// A [Reader] returns entries in offset order and in canonical form, as soon as they are committed. It reads this broker's copy in
// batches, and is woken by its writes. A follower's copy may lag or be damaged. If it has a hole, or there is no current copy, the
// Reader requests batches from the leader's [Server] until it has reached the log's end.
//
// Links, repairs and checks find holes by the offsets of the entries, and decide for themselves how to continue. All other readers
// call [Reader.StopAtDamage].
//
// # Concurrency and failure
//
// One goroutine may use a Reader, and any may close it. After ErrReader, the caller opens a new one after the last entry received.
package logreader
