// Command ci runs geomq's test suites for .ci/run and .ci/full.
//
//	ci list                     print the suites and the number of tests in each
//	ci -results FILE SUITE...   run suites and append their results to FILE
//	ci -results FILE report     summarize FILE
//
// It must be started in the root of the repository.
//
// # Selection
//
// The inventory is read from the source of every _test.go file, whatever its build
// constraint. A suite selects from the inventory by build tag, module, directory and kind,
// never by name. A test that no suite selects is an error, and so is a selected test that
// produced no result or was skipped for a reason that its suite does not allow.
//
// No test is retried.
package main
