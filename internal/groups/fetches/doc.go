// Package fetches delivers the messages that match a filter to members of consumer groups.
//
// A member sends a group.Fetch and receives messages from all of the group's logs, each with JetStream's
// acknowledgement subject. The final reply is a group.Fetched.
//
// # Guarantees
//
// A member outside the assigned region waits, as with any pull request. Messages that do not match are acknowledged for
// the whole group. A message that exceeds the batch, or whose member has disconnected, is returned immediately.
//
// # Failure
//
// One node handles each request. If it fails, the final reply is missing and the member retries. Messages in flight are
// redelivered after the group's ack wait.
//
// # Concurrency
//
// Run has one caller, and waits for all requests that it has started.
package fetches
