// Package lifecycle is the contract between the features that build on logs and the operations that change regions and
// logs. An operation knows no feature: it describes itself as an Operation and asks the Registry.
//
//	err := features.Check(ctx, op)     // before the first change: refuses losses that were not accepted
//	err = features.Confirm(ctx, s, op) // before the irreversible step: waits, checks again, records losses
//	features.Describe(ctx, s, op)      // for an operation that loses nothing: only lists consequences
//
// A feature implements Feature in the file lifecycle.go of its package, and Definer too if it keeps state in control
// logs. docs/design/lifecycle.md has the matrix of features and operations.
//
// An operation reports its progress to the operator through Steps.
//
// # Guarantees
//
// A feature that cannot assess an operation counts as losing something. An accepted loss is in the control log before
// Confirm returns.
//
// # Concurrency
//
// All methods are safe for concurrent use once the features are registered.
package lifecycle
