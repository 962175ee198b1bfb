// Package assess interprets the status of a deployment. Merge combines the reports of several nodes into one Status.
// Assess then finds the problems in it, and calculates what the loss of each region would cost.
//
// Several nodes of a region report the same log or link. The functions in dedupe.go keep the best-informed report.
//
// All functions are pure: the result depends only on the Status, including its time. Head offsets can be one heartbeat
// old, so the text of an assessment gives upper bounds.
//
// # RPO 0
//
// For an unreachable region, the status says "RPO 0 as last reported" only under two conditions. The region must have
// last reported RPO 0, with the fallback refuse and without a permission from geomq log admit. And fewer than
// confirm.regions of the log's other regions may be unreachable too, so that each acknowledged message is in a
// reachable one.
//
// # Configuration
//
// A field that must match on all nodes becomes a critical problem if it still differs two minutes after the last
// change. geomq status then exits with 4. Differences that may be intended are reported, but are not critical: those in
// failover, and in a log's aliases, retention, view, broadcast, dedupe_window, slave_reads and max_unreplicated, among
// others. configs/settings.go lists both kinds.
//
// A bucket that has a million keys is reported too, and is not critical.
package assess
