// Command geomq runs nodes, and administers them from the command line. This package contains only flags, wiring and
// output formatting.
//
// # Exit codes
//
//	0    success
//	1    the command failed or was interrupted, or its listing is incomplete
//	2    usage error: an unknown command or flag, or a missing argument
//	3    `geomq status`: not every region is known to be safe to lose
//	4    `geomq status`: all regions are, but a log, replica or disk needs attention
//	5    an operation was refused or not confirmed; nothing was changed
//	130  terminated by a second Ctrl-C
//
// # Structure
//
// Each command group has its own file. Commands access streams, the environment and the clock through an app, so tests
// can run the whole command tree in memory. Errors are returned to main and formatted there (explain.go). Tables and
// terminal handling are in internal/term.
//
// # Signals
//
// The first Ctrl-C or SIGTERM cancels the running command's context; the command cleans up and reports what it did. A
// second one terminates the process immediately.
//
// # Testing
//
// run takes arguments and an app and returns the exit code. Tests call it with an admin server that returns a fixed
// status.
package main
