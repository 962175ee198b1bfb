// Package upgrade has the migrations that rewrite what earlier releases have stored.
//
//	go upgrade.NewConsumerImport(name, api, manager, log).Run(ctx) // at every broker
//	go upgrade.MoveSeals(ctx, seals)                               // at every broker of a cluster
//
// # Conversion
//
// A broker with the storage engine converts a data directory of any earlier format before it starts its server:
//
//	if pending, _ := upgrade.Pending(data); pending {
//		err = upgrade.Convert(ctx, cfg, host)
//	}
//	err = upgrade.RemoveFiles(data)
//	// start JetStream
//	err = upgrade.Finish(ctx, data, api)
//
// Each broker reads its own files with package filestore. The brokers exchange what they have found, and each imports the streams
// of which it has the best copy. The others fill in its damage, and what no copy has stays damage. Consumers become cursors.
// Clients' own streams stay with JetStream.
//
// The old streams are removed only after all brokers have imported and verified theirs. Until a broker is prepared for that, the
// earlier release can run in its directory again. directory.go has the states of a directory, and rounds.go those of a region.
//
// The rest of this comment is about a broker without the storage engine.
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
