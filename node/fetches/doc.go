// Package fetches brings members of groups those entries that meet a condition.
//
// A member sends a group.Fetch, and gets entries of all logs of the group, each with JetStream's own subject for
// its acknowledgement. The last answer has none: it is a group.Fetched.
//
// # Guarantees
//
// Whose turn it isn't waits, as with any request for entries. What doesn't meet the condition is acknowledged, and so
// is done for the group. An entry that comes for somebody who has gone, or is one too many, is given
// back at once.
//
// # Failure
//
// A request is with one node. If that dies the last answer is missing, and the member asks again. What
// was under way comes again after the group's ack wait.
//
// # Concurrency
//
// Run belongs to one caller, and waits for all that it has begun.
package fetches
