// Package grow measures how a deployment scales with logs, regions and consumer groups: startup time, restart time
// after a kill, status and metrics latency, and idle resource use.
//
// Measure runs the regions of each Size as `geomq server` processes on loopback with default settings. A deployment has
// started when every node is ready, every log is replicated to every other region, and `geomq status` would exit with
// 0. Nothing is published, so the results show only per-log overhead.
//
// Concurrent runs distort each other's results. Any error ends the run. Measure removes its processes and files before
// it returns, but not if the caller is killed. For a quick test, use two regions and a few logs.
package grow
