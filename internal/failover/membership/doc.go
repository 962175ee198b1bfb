// Package membership stores the membership changes that add and remove regions. A node needs them before it reads any log.
//
// # Guarantees
//
// A change that Add has accepted survives a crash. It takes effect at the first start after Enforce. Until then the
// voters may not have changed, so a node that crashes restarts with the old membership. The latest change of each
// region wins.
//
// # Concurrency and failure
//
// A Registry is safe for concurrent use. A change that cannot be saved yields an error and is discarded; it is read
// from a control log again later.
package membership
