// Package dev runs real nodes in the current process. Package lab runs them as child processes instead.
//
// Start runs one node, usually with a configuration from lab.Topology. Tests, benchmarks and clienttest build on it.
//
// Run implements `geomq dev`: a multi-region deployment on loopback, for evaluation, manual tests and demos. It writes
// each node's configuration to the node's directory.
//
// The data directory contains a directory for each region and node, and:
//
//	dev.json    the addresses, written once the deployment is ready
//	ports.json  the ports of the previous run, reused if they are free
//	key         the gossip key, created on the first run
package dev
