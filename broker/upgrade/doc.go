// Package upgrade has the migrations that rewrite what earlier releases have stored.
//
//	go upgrade.NewConsumerImport(name, api, manager, log).Run(ctx) // at every broker
//	go upgrade.MoveSeals(ctx, seals)                               // at every broker of a cluster
//
// # Formats
//
//	Format  Releases        ConsumerImport                              MoveSeals
//	1 to 4  0.1.0 to 0.4.0  all consumers on parts                      the replicated logs of a cluster
//	5       0.5.0           clients' consumers on parts, and groups     the same, if the move had not finished
//	                        that were not converted to cursors
//
// Both steps also serve current data. A backup stores cursors as JetStream consumers and seals as one stream for each log, so
// the first start after a restore needs them.
//
// All other differences between the formats need no rewrite. The decoder of each format accepts its earlier versions, and the
// settings of a stream are updated whenever it is opened.
//
// # When they run
//
// In a cluster a migration needs a quorum, so none can run before the server starts. Both run in the background for as long as the
// broker does, and each broker migrates the parts that it leads. A broker without a node, as during a restore, migrates nothing.
//
// Neither step consults a version number: the data itself shows what is left to do. A group delivers nothing until it is
// imported. A client's consumer is paused during its import. Seals can be read and written throughout their move.
//
// # Failure
//
// The old form is authoritative until a step deletes it, which is the last change that the step stores. After a crash or a change
// of leader, the step therefore begins again. Failures are retried, and geomq status reports those that last.
package upgrade
