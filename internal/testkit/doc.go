// Package testkit has shared test helpers: waiting for a condition (Await), reserved ports, node Configs, geomq as a
// child Process, a fault-injecting proxy, realistic Events, and mutation testing (DetectMutation), which checks that
// tests detect deliberate bugs. Package must has the checks that stop a test, natstest runs a plain nats-server, and
// test/chaos injects faults into whole deployments.
//
// Everything listens on loopback and is stopped when its test ends. Functions that take a testing.TB must be called
// from the test's goroutine.
//
// The internal tests of low-level packages import testkit, so it must not import node or dev.
package testkit
