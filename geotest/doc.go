// Package geotest has what the tests of all packages share: waiting for a condition (Await), ports
// that are kept for them, geomq as a child Process that can be killed the hard way, a proxy that
// harms a path, and real Events. Whole deployments are harmed by package chaos.
//
// Everything listens on loopback and ends with the test that started it. What takes a testing.TB
// belongs to the goroutine of the test.
package geotest
