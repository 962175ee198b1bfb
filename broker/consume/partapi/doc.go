// Package partapi answers the JetStream API for parts: stream infos, gets and direct gets. It reads them only through package part.
//
// A [Reader] executes each query at the part's leader, and reaches another broker with a request in the system account. An [API]
// and [DirectGets] translate the requests of clients into such queries. Package virtual builds a log's answers from the same Reader.
//
// # Guarantees
//
// A result comes from a copy for which part.Stores.Leads was true during the call. A follower never answers, except through
// [Reader.Local].
//
// A get does not report a damaged entry as absent, and a search does not pass one that might match. They fail with a
// *part.DamageError, which clients receive as a temporary error. The index does not know the subject of a corrupt entry, so a
// search reads the subjects of the entries that it passes, within the span of its topics.
//
// # Failure
//
// Queries change nothing, so they are repeated until a leader answers or their context ends.
package partapi
