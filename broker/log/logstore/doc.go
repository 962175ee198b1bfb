// Package logstore stores a broker's logs, seals, journals and cursors in the storage engine.
//
//	s := logstore.New(cfg)
//	err := s.Start(ctx)
//	err = s.Create(ctx, id, definition)
//	appender, err := s.Appender(ctx, id, logstore.AppenderConfig{Last: last})
//	store, err := s.Open(id)
//
// # Definitions
//
// A log's definition has its role, topics, limits and metadata. It has the form of a JetStream stream's configuration, because
// clients and backups see it in that form. It is stored in the part's metadata, so it changes in one order with the entries.
// A part without a definition is not a log yet: its creation is in progress, or was interrupted.
//
// # Streams
//
// Backups, and the data directories of earlier releases, have each part as a JetStream stream. [Store.Import] stores such a
// stream, and [Store.Describe] and [Store.Export] present a part as one.
//
// # Retention
//
// The leader of a part enforces its limits in the background, as far as Config.PermitTrim allows. A log never begins with a hole: the offsets before its first entry, or
// before its first damage, are trimmed.
//
// # Placement
//
// The leader of a log also moves it, with its seals, to a shard that has the copies which its definition asks for.
//
// # Clusters
//
// A Store starts once its Roster knows the brokers, and can serve logs once Join has succeeded. Each start fences the broker's
// single-copy origins.
//
// # Damage
//
// The engine records the damage that any read finds, and repairs it from the other brokers. The node does the rest. It scrubs each
// [Copy], puts entries from other holders in place with [Store.Restore], and turns a recorded loss into a hole with [Store.Discard].
// No other holder has the seals and journals, so [Store.Recover] drops what all their copies have lost.
//
// # Concurrency and failure
//
// All types are safe for concurrent use, and work at any broker of a cluster. A change is durable when its call returns, apart from the entries and cursors of a lazy log. A call
// waits for a leader for at most jsapi.Timeout. If jsapi.Temporary accepts its error, it may or may not have had an effect, and can
// be repeated. If a log does not exist, the error has jsapi.CodeStreamNotFound.
package logstore
