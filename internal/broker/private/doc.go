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
//	syncing a replica once per batch    flusher.go      TestServerStoreLayout
//	a stream's inbound queue            inbound.go      TestGroupCommitMatchesServer, TestDiscardQueuedDoesNotWaitForTheStream
//	group commit for producers          groupcommit.go  TestGroupCommitMatchesServer, TestServerFunctionSignatures
//	checking and timing publishes       tap.go          TestTapAppliesVerdicts, TestSampledLatencyIncludesStall
//	holding acknowledgements back       confirm.go      TestTapHoldsAcknowledgements
//	validating a consumer's settings    consumer.go     TestServerFunctionSignatures
//	notifications of a store's writes   hook.go         TestCopyNotifiesOfWritesAndShutdown
//	syncing a new block's directory     dirsync.go      chaos.TestSlowNewBlockFilesSurviveAPowerCut
//	message IDs for deduplication       ids.go          TestServerFunctionSignatures, TestServerMessageIDLayout
//	the subscribers of a subject        listeners.go    TestServerSublistLayout
//	subscriptions of connections        subscribers.go  TestSubscribersExcludeStreams
//	removing imports                    imports.go      TestServerFunctionSignatures
//	the CAs of new routes               routes.go       TestServerFunctionSignatures, chaos.TestSlowCAReplacement
//	delivering messages to clients      sender.go       TestServerFunctionSignatures
//	receiving messages in process       subscribe.go    TestServerFunctionSignatures, TestSubscribeReceivesMessagesInProcess
//	queueing a consumer's acks          acks.go         TestAcksReachOnlyAnUnobservedConsumer
//	routing acks under one subject      ackroute.go     TestServerFunctionSignatures, TestShortcutAcksBehaveAsRoutedOnes
//	the reason for rejecting a client   refusal.go      TestServerFunctionSignatures
//	Raft groups and their heartbeats    raft.go         broker.TestCluster
//	block files and index.db            blockfile.go    TestFilesMatchServer
//	updating an index after a kill      reindex.go      TestReindexMatchesFullRebuild
//	checking and compressing blocks     store.go        TestServerFunctionSignatures, TestFillRestoresDamagedBlocks
//	replacing messages in the middle    fill.go         TestServerFunctionSignatures, TestFillRestoresDamagedBlocks
//	padding corrupt files               salvage.go      TestSalvageKeepsIntactMessages, TestServerReportsCorruptFileBeforeTruncation
//	a log's floor and end               tracker.go      TestTrackerFollowsRetention, TestTruncatedStreamReusesNoSequence
//	holding consumers back              hold.go         TestHeldConsumerWaits
//	stopping a consumer at an offset    limit.go        TestLimitStopsAtAnExactOffset
//	taking deliveries back              return.go       TestServerFunctionSignatures, TestReturnedDeliveryIsNotCounted
//	stepping down without losses        stepdown.go     TestServerFunctionSignatures, broker.TestHandOverAnswersEveryPublishAndAck
//	a consumer's pending messages       pending.go      TestServerFunctionSignatures, broker.TestPositionConsumerKeepsPendingMessages
//	searching by subject                search.go       TestSearchMatchesServer
//	dropping the caches of blocks       caches.go       TestServerFunctionSignatures, TestRecentBlocksBoundMemory
//	a consumer's state, o.dat           acked.go        TestServerConsumerStateFormat
//
// To upgrade nats-server, add its version to knownServers in version.go and run these tests. A failure names the file
// to update. The linked functions are in functions.go.
//
// # Concurrency and failure
//
// Every access takes the same locks as the server. A Writer belongs to one goroutine at a time, and everything else is
// safe for concurrent use. A handle is valid until its server stops or its stream is removed. It then fails and must be
// looked up again.
package private
