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
//
// # Formulas
//
//   - A link needs rate × (size + 60 bytes) ÷ compression. To catch up, it needs 1 + outage ÷ catch-up time as much.
//   - A broker's disk holds the messages of all regions within the retention, with 130 bytes more for each, and has
//     10 % free. Stored chunks compress 0.78 times as well as a link that catches up.
//   - A broker needs 316 MiB of memory, or 388 MiB in a cluster, 1 MiB per part, and 10 KiB per group and part.
//   - The CPU time and memory of an idle cluster are linear in its parts and cursors (cluster.go).
//   - A rebuild fetches 75,000 messages per second, or 45 MB/s if that is slower. It takes longer on a slow network,
//     and if other logs compete with it.
//   - The retention is 1.5 × (outage + catch-up time).
//   - The credit is the bytes in flight during one round trip while catching up, divided by 0.65.
//   - The loss of a region's disks costs the messages of half a round trip plus 5 ms, or 25 ms from 13 MB/s on, or all those
//     since its links went down. With confirm it costs none, and producers need rate × round trip messages in flight.
package plan
