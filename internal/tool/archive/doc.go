// Package archive reads the logs in a backup, or in the data directory of a stopped node, without starting a broker.
//
//	source, err := archive.OpenDirectory(data) // or OpenBackup
//	defer source.Close()
//	for e, err := range source.Entries(ctx, archive.Selection{Log: "ORDERS", Subject: "orders.*.42"}) {
//		if _, isDamage := errors.AsType[*archive.DamageError](err); isDamage {
//			continue // after reporting it
//		}
//		…
//	}
//
// # Guarantees
//
// Entries are canonical, whichever release has stored them, and whether the source has their origin or a replica. Those that the
// source records as deleted are left out. Reading changes no file or object. A node cannot start in a directory while it is open.
//
// A directory is read as its node would recover it, with the entries that only its WAL has. A broker of a cluster has only its own
// copies, and their ends may differ from what the cluster has acknowledged; see [Part.Uncommitted] and [Source.Warnings].
//
// # Failure
//
// Every selected offset that has no entry, and no recorded reason for that, is reported as a [DamageError].
//
// A Source is not safe for concurrent use, and serves one iteration at a time.
package archive
