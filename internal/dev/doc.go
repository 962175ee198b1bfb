// Package dev runs a multi-region deployment in one process on loopback, for evaluation, manual tests and demos. Every
// node is a real node, whose configuration is written to its data directory.
//
// The data directory contains a directory for each region and node, and:
//
//	dev.json    the addresses, written once the deployment is ready
//	ports.json  the ports of the previous run, reused if they are free
//	key         the gossip key, created on the first run
package dev
