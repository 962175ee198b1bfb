// Package plan does capacity planning: bandwidth, disk space, memory, retention, link settings, the data lost with a
// region, and the time to rebuild it.
//
//	p, err := plan.New(plan.Load{Rate: 5000, Size: 1024, Regions: 3, Writers: 3, …})
//
// Constants such as compression ratios come from measurements, whose sources are noted beside them. They apply to real
// events of about 440 bytes on two cores and are estimates otherwise. Use "geomq link show" and "geomq bench" to
// measure a deployment.
//
// New does no I/O. Its error wraps ErrLoad and lists all invalid inputs.
package plan
