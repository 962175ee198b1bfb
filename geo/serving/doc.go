// Package serving decides whether a region can serve a log, and in which region a client is best off.
//
// [Assess] turns the [Facts] about one region and log into an [Answer]. A node publishes its answers as a [Report], which
// gateways fetch. It also bases its readiness, its status, RocketMQ's routes and the target of a drain on them.
//
// [Choose] compares the answers of several regions for the logs that a client uses. It guarantees that:
//
//   - the chosen region accepts and delivers every log that the current one does;
//   - a client whose logs do not all work reaches a region where they do, if there is one;
//   - a client that has moved does not move again unless the answers change.
//
// All functions are pure. Callers add the timing: they debounce answers, and delay failbacks.
package serving
