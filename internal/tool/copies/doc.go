// Package copies examines the copies that the regions hold of each log, for geomq verify and geomq trace.
//
// [Find] lists each CommitLog of a status with the regions that should hold it. [Log.Verify] compares their copies
// through the admin API. A region that is unreachable still counts as a holder, so the result is then incomplete
// instead of clean.
//
// A quick verification gives each range of blocks a state. "scrubbed" means that each block was found intact between
// the times since and until, and "never" that this has not happened since the node started. The state is "off" if no
// scrubber runs for the copy.
//
// [Searchable] lists the copies in which to look for a message, and [Search] scans one of them.
//
// Nothing in this package changes a deployment.
package copies
