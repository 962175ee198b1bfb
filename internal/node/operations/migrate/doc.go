// Package migrate migrates streams from other NATS servers into logs.
//
//	m := migrate.New(migrate.Deps{…})
//	go m.Work(ctx, log) // for each log that the node leads
//	m.TakeLog(ctx, …)   // start, cut over or abort
//
// During a migration the log is closed to producers, and receives the stream's messages at the same offsets through the
// restore path. It is served and replicated as usual. At the operator's cut-over the stream loses its subjects, and the
// log catches up and opens.
//
// Before it starts, and again at the cut-over, a migration checks every setting of the stream. The rules in settings.go
// refuse a setting with which the log cannot replace the stream, and warn about behaviour that clients lose. A stream
// that JetStream has sealed can be migrated, and its log accepts new messages afterwards. After an abort the log stays
// closed, and starting again resumes the migration.
//
// # Guarantees
//
//   - In every region and after any crash, an offset holds either the stream's message with that sequence number or
//     nothing. Repeated writes are identical, and a gap is recorded before anything is written after it.
//   - The log opens with every message that the stream acknowledged and still had, unless the operator declares the
//     source server lost.
//   - Until the cut-over the stream is unchanged, except for an ephemeral consumer.
//
// # Concurrency and failure
//
// The migration's state is stored in the log's definition, so any leader continues it. One goroutine, Work, writes the
// log; operations change the state and wait. After an error, Work resumes at the end of the log. The source server's
// credentials exist only in the memory of the node that received them. After a restart the log's status asks for them
// again.
package migrate
