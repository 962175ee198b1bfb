// Package copies examines the copies that the regions hold of each log, for geomq verify and geomq trace.
//
// [Find] lists each CommitLog of a status with the regions that should hold it. [Log.Verify] compares their copies
// through the admin API. A region that is unreachable still counts as a holder, so the result is then incomplete
// instead of clean.
//
// [Searchable] lists the copies in which to look for a message, and [Search] scans one of them.
//
// Nothing in this package changes a deployment.
package copies
