// Package mutation supports mutation testing: it checks that tests detect deliberate bugs.
//
// Package geotest has shared test helpers: waiting for a condition (Await), reserved ports, geomq as a child Process, a
// fault-injecting proxy, and realistic Events. Package chaos injects faults into whole deployments.
//
// Everything listens on loopback and is stopped when its test ends. Functions that take a testing.TB must be called
// from the test's goroutine.
package testkit
