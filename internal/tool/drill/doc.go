// Package drill measures what applications experience while a region is drained and fails back.
//
// [NewPlan] lists the paths that applications use, from the status of the deployment. [Start] opens a client for each
// and sends probes through it:
//
//   - to each log, with the Go client and the addresses of all regions;
//   - to each log through each gateway, with nats.go at its default settings;
//   - to a durable consumer behind each gateway, likewise;
//   - to the RocketMQ listeners, with the retries and the route refresh of RocketMQ's Java client.
//
// A log stores a probe only if the operator has named one of its subjects. The other logs get probes that expect
// another stream. A log rejects those only while it is open, so the rejection proves the path and stores nothing.
//
// The caller then calls [Probes.DrainAndFailBack] and [Probes.Finish]. All times are taken from the clock of this
// process.
//
// [CheckHealth] refuses a drill if the deployment is unhealthy or a link is paused. [Check] refuses it, before any
// probe is stored, if a gateway is stopped or a producer may not publish. A drill fails if a path has not recovered
// 45 s after the drain or the failback, or if a client can bypass its gateway.
package drill
