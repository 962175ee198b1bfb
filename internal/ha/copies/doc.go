// Package copies maintains the copies of a region's logs on its brokers: it checks that there are enough, that they are
// complete, and that they have a leader.
//
// # Failure
//
// After disk corruption, JetStream serves a copy as if it were complete. A Reconciler compares this broker's copies
// with their leaders'. A copy that is missing entries is fetched again, which requires a broker restart (see TakeDue).
// While brokers do not respond, their last reported state is used.
//
// All types are safe for concurrent use.
package copies
