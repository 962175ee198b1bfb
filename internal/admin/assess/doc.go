// Package assess interprets the status of a deployment. Merge combines the reports of several nodes into one Status.
// Assess then finds the problems in it, and calculates what the loss of each region would cost.
//
// Several nodes of a region report the same log or link. The functions in dedupe.go keep the best-informed report.
//
// All functions are pure: the result depends only on the Status, including its time. Head offsets can be one heartbeat
// old, so the text of an assessment gives upper bounds.
package assess
