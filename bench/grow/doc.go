// Package grow measures what more logs, regions and consumer groups cost a deployment: how
// long it takes to start, and to be back after a kill, how long one waits for its status and
// its metrics, and what its nodes take when they have nothing to do.
//
// Measure starts the regions of each Size as processes of `geomq server` on loopback, with
// default settings, and removes them again.
//
// Guarantees. A deployment counts as started when every node is ready, every log has its link
// into every other region, and `geomq status` would end with exit code 0. Nothing is
// published, so that the figures are those of the logs themselves.
//
// Concurrency. Calls share nothing but the machine, so one at a time measures something.
//
// Failure. Any error ends the run. Processes and files of the run are gone when Measure
// returns; a SIGKILL of the caller leaves both behind.
//
// To test against it, run Measure with two regions and a few logs.
package grow
