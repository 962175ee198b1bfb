// Package private contains all of geomq's use of nats-server internals: fields found by reflection, functions linked by
// name, and the server's file formats. Through the public API, most of the cost of an entry is moving it between
// two parts of one process, which JetStream's own mirrors also avoid.
//
//	store, err := private.StoreOf(s, "APP", "ORDERS@us-east")
//	if err != nil { ... } // fall back to the JetStream API
//
// # Internals used
//
// A broker refuses to start unless CheckVersion accepts the server's version. The types of fields are checked too. A
// mismatch returns ErrUnsupported and fails a test:
//
//	Internal                            File            Test
//	a stream's store and configuration  stream.go       TestServerStoreLayout
//	all streams and their Raft groups   stream.go       TestServerStoreLayout
//	the server's storage usage          stream.go       broker.TestStoredIncludesStreamsOfTeams
//	a loaded message                    message.go      TestServerStoreLayout
//	loading messages in batches         loader.go       TestServerFunctionSignatures, TestServerStoreLayout
//	storing and proposing an entry      writer.go       TestServerFunctionSignatures, TestServerStoreLayout
//	writing entries in batches          blockwriter.go  TestServerFunctionSignatures, TestServerStoreLayout
//	skipping a range of offsets         skip.go         TestServerFunctionSignatures, TestServerStoreLayout
//	a store's sync policy               policy.go       TestServerStoreLayout
//	syncing a replica once per batch    flusher.go      TestServerStoreLayout, TestFlushSyncsEveryWrittenBlock
//	a stream's inbound queue            inbound.go      TestGroupCommitMatchesServer, TestDiscardQueuedDoesNotWaitForTheStream
//	group commit for producers          groupcommit.go  TestGroupCommitMatchesServer, TestServerFunctionSignatures
//	checking and timing publishes       tap.go          TestTapAppliesVerdicts, TestSampledLatencyIncludesStall
//	an expected last message ID         lastid.go       broker.TestWrongLastMessageIDDoesNotStopReplicatedStream
//	holding acknowledgements back       confirm.go      TestTapHoldsAcknowledgements
//	validating a consumer's settings    consumer.go     TestServerFunctionSignatures
//	notifications of a store's writes   hook.go         TestCopyNotifiesOfWritesAndShutdown
//	message IDs for deduplication       ids.go          TestServerFunctionSignatures, TestServerMessageIDLayout
//	the subscribers of a subject        listeners.go    TestServerSublistLayout
//	subscriptions of connections        subscribers.go  TestSubscribersExcludeStreams
//	connections' backlogs and sockets   connections.go  backpressure.TestOnlyProducersAreSlowedUntilPeerPressureExpires
//	queued bytes, pacing consumers      queues.go       backpressure.TestJetStreamConsumerWaitsForMemory
//	removing imports                    imports.go      TestServerFunctionSignatures
//	delivering messages to clients      sender.go       TestServerFunctionSignatures
//	receiving messages in process       subscribe.go    TestServerFunctionSignatures, TestSubscribeReceivesMessagesInProcess
//	the status of a replaced consumer   mask.go         broker.TestImportKeepsMembersAndPendingMessages
//	routing acks under one subject      ackroute.go     TestServerFunctionSignatures, TestShortcutAcksBehaveAsRoutedOnes
//	the reason for rejecting a client   refusal.go      TestServerFunctionSignatures
//	Raft groups and their heartbeats    raft.go         broker.TestCluster
//	block files and index.db            blockfile.go    TestFilesMatchServer
//	updating an index after a kill      reindex.go      TestReindexMatchesFullRebuild
//	checking blocks                     store.go        TestServerFunctionSignatures, TestFillRestoresDamagedBlocks
//	compressing blocks                  compress.go     TestTruncationKeepsCompressedMessages, TestNothingIsAppendedToACompressedFile
//	replacing messages in the middle    fill.go         TestServerFunctionSignatures, TestFillRestoresDamagedBlocks
//	padding corrupt files               salvage.go      TestSalvageKeepsIntactMessages, TestServerReportsCorruptFileBeforeTruncation
//	a log's floor and end               tracker.go      TestTrackerFollowsRetention, TestTruncatedStreamReusesNoSequence
//	holding consumers back              hold.go         backpressure.TestJetStreamConsumerWaitsForMemory
//	stepping down without losses        stepdown.go     TestServerFunctionSignatures, broker.TestHandOverAnswersEveryPublishAndAck
//	a consumer's pending messages       pending.go      TestServerFunctionSignatures, broker.TestImportKeepsMembersAndPendingMessages
//	pausing a consumer in memory        pending.go      broker.TestUnimportedGroupDeliversNothingAfterAStart
//	searching by subject                search.go       TestSearchMatchesServer
//	dropping the caches of blocks       caches.go       TestServerFunctionSignatures, TestRecentBlocksBoundMemory
//	loading without the cache           fileloader.go   TestFileLoaderMatchesServer
//	a consumer's state, o.dat           consumerstate.go TestServerConsumerStateFormat
//
// The linked functions are in functions.go, and testdata/imitated.txt lists the server's other declarations on which geomq
// relies. TestServerSourceIsReviewed reports those that a new version changes. CONTRIBUTING.md has the steps of an upgrade.
//
// # Group commit
//
// On a standalone broker, the messages that arrive during one write share the next write and its fsync
// (groupcommit.go). Nothing waits for a batch to fill. A batch has at most 1,024 messages, whose timestamps are a
// nanosecond apart. After a synced commit of 4 ms or more, the store stays unlocked for 10 µs per message, so that
// readers keep up on a slow disk. If the write or the fsync fails, nothing of the batch is acknowledged, and the broker
// restarts. One stream takes at most 300,000 messages per second, because package checkpoint reserves offsets for that
// rate.
//
// The message IDs of batches are kept as 128-bit hashes (recentids.go), because the server's own records make each
// garbage collection take seconds on a busy log. A duplicate is passed to the server together with a temporary record,
// and is answered as usual. After a restart, the server rebuilds its own records from the log.
//
// The server stores these messages itself, in order, with one write each:
//
//   - messages with a Nats- header other than Nats-Msg-Id and Nats-Expected-Stream, and those of a batch publish;
//   - puts to buckets, and messages to clients' own streams;
//   - messages to single-copy logs in a cluster, as with mode multi-master.
//
// It would be simpler to let the server write without syncing, and to delay only its outgoing messages. But a consumer
// could then store a position beyond the synced end, and would skip new messages after a power failure. Atomic batch
// publishes would require changes to producers, which could still not share an fsync with each other.
//
// # Writing replicas
//
// On a standalone broker, only one entry in 128 goes through the stream, and the others are written to its store in one
// call (blockwriter.go). The deferred writes that the store uses for replicated streams are not an option. They would
// expose unwritten entries to readers, and each purge would add those entries to the index.
//
// With flush sync, a replica syncs several entries at once (flusher.go), and the link reports none before it is on
// disk. Slaves sync too, because one may become master, and a power failure could then lose messages that consumers
// have seen.
//
// If one log has flush sync, the server syncs all. A standalone broker turns that off for the other logs (policy.go).
// In a cluster, all logs wait, because their Raft logs follow the server's setting.
//
// # Why not the files alone
//
// If links read the block files instead of the store, geomq would have to handle deletions, compaction and unflushed
// data while the server writes. Building block files for a restore works only for a new stream, and consumers that are
// created meanwhile have wrong counts.
//
// # Concurrency and failure
//
// A write takes the server's locks in the server's order: the stream's writeMu, isolateMu and mu, then the store's, then a
// block's. Group commit omits writeMu, which only a cluster locks for writing.
//
// A Writer belongs to one goroutine at a time, and everything else is safe for concurrent use. A handle is valid until its
// server stops or its stream is removed. It then fails and must be looked up again.
package private
