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
// Types and the server's version are compared with what is known here first. Where they differ
// it says so, mostly with ErrOther, its caller takes a slower way, and a test fails:
//
//	What                              File            Otherwise                                    Test
//	a stream's store, configuration   stream.go       read through a consumer, ask the API         TestTheServersStoresAreFound
//	all streams, their Raft groups    stream.go       clusters ask the API for each log            TestTheServersStoresAreFound
//	a message that a store loads      message.go      likewise                                     TestTheServersStoresAreFound
//	loading messages together         loader.go       one lock for each                            TestTheServersFunctionsAreKnown, TestTheServersStoresAreFound
//	storing and proposing an entry    writer.go       publish                                      TestTheServersFunctionsAreKnown, TestTheServersStoresAreFound
//	writing entries together          blockwriter.go  one write for each                           TestTheServersFunctionsAreKnown, TestTheServersStoresAreFound
//	leaving out many offsets at once  skip.go         fill and purge them                          TestTheServersFunctionsAreKnown, TestTheServersStoresAreFound
//	when a store flushes              policy.go       every log waits for the disk if one does     TestTheServersStoresAreFound
//	flushing entries together         flusher.go      one flush for each                           TestTheServersStoresAreFound
//	ids by which it knows retries     ids.go          some retries are stored twice                TestTheServersFunctionsAreKnown, TestTheServersIDsAreThere
//	who listens to a subject          listeners.go    an answer that counts clients, too           TestTheServersListenersAreFound
//	taking imports back               imports.go      what a team may publish shrinks at a restart only  TestTheServersFunctionsAreKnown
//	bringing entries with a filter    courier.go      requests with a filter find nobody           TestTheServersFunctionsAreKnown
//	saying why a client is refused    refusal.go      "Authorization Violation" and no more        TestTheServersFunctionsAreKnown
//	times of elections                election.go     the server's own, some seconds               TestTheServersElectionTimesAreThere
//	a consumer's state, o.dat         acked.go        groups' positions stay in their region       TestTheServersConsumersAreRead
//
// To update nats-server, run this package's tests: what fails names the file to bring up to
// date. The functions that are linked by name stand in functions.go; add the new version to
// knownServers there when they are as declared.
//
// # Concurrency and failure
//
// Everything takes the locks that the server takes for the same. A Writer belongs to one
// goroutine at a time, all else to any number. What was found is good until its server stops or
// the stream is removed: then it refuses, and is to be found anew.
package private
