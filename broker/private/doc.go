// Package private is all that geomq uses of nats-server beside what that exports: it finds the
// embedded server's own parts by reflection, links its functions by name, and reads a file of
// its own. Through the public API, most of the work for an entry is to carry it between two
// parts of one process. JetStream's own mirrors don't pay for that either.
//
//	store, err := private.StoreOf(s, "APP", "ORDERS@us-east")
//	if err != nil { ... } // ask JetStream's API instead
//
// # What it touches
//
// A broker refuses to start unless CheckVersion accepts the server's version. Fields are also compared
// with their expected types; a mismatch is ErrOther, and fails a test:
//
//	What                               File            Test
//	a stream's store and configuration stream.go       TestTheServersStoresAreFound
//	all streams, their Raft groups     stream.go       TestTheServersStoresAreFound
//	the bytes that the server stores   stream.go       broker.TestStoredIncludesStreamsOfTeams
//	a message that a store loads       message.go      TestTheServersStoresAreFound
//	loading messages together          loader.go       TestTheServersFunctionsAreKnown, TestTheServersStoresAreFound
//	storing and proposing an entry     writer.go       TestTheServersFunctionsAreKnown, TestTheServersStoresAreFound
//	writing entries together           blockwriter.go  TestTheServersFunctionsAreKnown, TestTheServersStoresAreFound
//	skipping many offsets at once      skip.go         TestTheServersFunctionsAreKnown, TestTheServersStoresAreFound
//	when a store flushes               policy.go       TestTheServersStoresAreFound
//	flushing entries together          flusher.go      TestTheServersStoresAreFound
//	syncing a new block's directory    dirsync.go      chaos.TestSlowNewBlockFilesSurviveAPowerCut
//	message ids for deduplication      ids.go          TestTheServersFunctionsAreKnown, TestTheServersIDsAreThere
//	the subscribers of a subject       listeners.go    TestTheServersListenersAreFound
//	subscriptions of connections       subscribers.go  TestSubscribersExcludeStreams
//	removing imports                   imports.go      TestTheServersFunctionsAreKnown
//	delivering messages to clients     courier.go      TestTheServersFunctionsAreKnown
//	receiving messages in process      subscribe.go    TestTheServersFunctionsAreKnown, TestSubscribeReceivesMessagesInProcess
//	the reason for refusing a client   refusal.go      TestTheServersFunctionsAreKnown
//	election timeouts                  election.go     TestTheServersElectionTimesAreThere
//	a consumer's state, o.dat          acked.go        TestTheServersConsumersAreRead
//
// To update nats-server, add its version to knownServers in version.go and run these tests: a failure
// names the file to update. The functions that are linked by name are in functions.go.
//
// # Concurrency and failure
//
// Everything takes the locks that the server takes for the same. A Writer belongs to one
// goroutine at a time, all else to any number. What was found is good until its server stops or
// the stream is removed: then it refuses, and is to be found anew.
package private
