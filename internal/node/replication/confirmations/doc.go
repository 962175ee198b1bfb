// Package confirmations implements the log option confirm: a producer receives its acknowledgement only after other
// regions have stored the message. The log is stored and replicated like any other. The double write of a master and its
// slave uses the same mechanism.
//
//	s := confirmations.New(shared)
//	brokerConfig.Confirmer = s.Confirmer // the broker passes it every acknowledgement
//	sources.Progress = s.Progress        // links report how far each replica is
//	go s.Run(ctx, conn)                  // on every node
//	go s.RunCatchUps(ctx, groups)        // likewise
//	go s.Lead(ctx, log)                  // for each log, while this node writes it
//	go s.RunDoubleWrite(ctx, election)   // while this node holds the master's lease
//
// A tracker is the state machine of one CommitLog. It holds the acknowledgements in their order of arrival, and releases
// them as the replicas advance. Every broker of a cluster has one and receives the replicas' positions, because any of
// them can become the leader at any moment.
//
// # Guarantees
//
//   - An acknowledgement is released only if enough regions have reported its offset within the last three heartbeats.
//     A timeout produces an error, never an acknowledgement.
//   - The exception is asynchronous operation. It begins only after its event is in the control log, and ends with
//     the leadership, so that the next leader must report it again.
//   - RPO 0 is reported only after enough regions have reached the offset at which the log ended when this node began
//     to hold its acknowledgements.
//
// # Holding acknowledgements
//
// The log's leader passes each acknowledgement to a publish.Confirmer, which covers every way to publish, and asks it before it
// stores a message. A proxy that republishes each message would double the broker's work. A Raft group across regions is
// unnecessary, because each log has one origin and there is nothing to elect.
//
// No acknowledgement may bypass the tracker. In a cluster, a broker can become a log's leader while its node is still starting, so
// it gets the tracker before it subscribes to the log's topics. geomq's own publishes are exempt. The delivery of a delayed
// message therefore calls Await.
//
// The acknowledgement of a duplicate waits too, and so does every acknowledgement of a fast-ingest batch. A delayed
// or transactional message is acknowledged when other regions have it in the log of pending messages, and a commit when
// they also have the delivered message.
//
// # Deliveries
//
// The cursors of the origin's region deliver a message once it is confirmed (see Service.Deliverable). After an outage, the first
// report would confirm messages whose producers have already retried elsewhere. The limit therefore stays where it is until the
// groups have caught up with the other regions.
//
// # Errors
//
//   - 19421, with the status 504, means that the message was stored, but not confirmed in time.
//   - 19420, with 503, means that it was not stored, because too few regions confirm.
//   - 10167, with 429, means that it was not stored, because 16 MiB of acknowledgements are waiting in its queue. A
//     RocketMQ producer gets an error only if that lasts 2 s.
//   - 19414 answers a commit whose message was not confirmed in time.
//
// Package client retries in the next region. RocketMQ's clients do that too, unless they use a queue selector.
//
// # Positions of replicas
//
// A sink's credit carries the last offset of its replica, and for a confirmed log the sink sends a credit whenever that
// advances. Polling would be slower, because a message that just misses a reply would wait for another round trip. A
// report expires because the region may have lost its disk since.
//
// A region that replicates through another one reports through that relay's link. A slave does not count,
// because its master could not fetch the message from it, unless it is about to take over in a planned handover. A
// paused link still confirms pending delayed messages, and everything while its region is the origin's failover region.
//
// To tolerate the failure of one region, a log needs two regions more than confirm.regions. A file that leaves a log
// too few regions is rejected, but the option never prevents the removal of a lost region.
//
// # Timeouts
//
// After a timeout, the log refuses new messages until the replicas reach that offset. Otherwise a link that is too slow
// would make the outcome of every publish unknown.
//
// Before asynchronous operation begins, producers wait for up to twice the timeout while its event is recorded. A log
// that is being written is never replicated completely. Asynchronous operation therefore ends when the replicas reach
// the offset at which the log ended half a timeout ago, which is close enough for new acknowledgements to arrive in
// time.
//
// A node whose log has too few links stays ready. Otherwise a partition between two regions would leave gateways and load
// balancers without any backend. State reports the outage to package serving instead, and gateways move the log's
// clients about six seconds after it has lost its links.
//
// # Double write
//
// With mode sync on a master and a slave, a CommitLog has a second tracker, whose only replica is the slave. An acknowledgement passes
// through that one first. Its asynchronous operation is the period in which the master is alone, and applies to all logs at once.
// The voters record that period, because the slave must learn of it although it could not read the master's control log. See
// Service.RunDoubleWrite for the order of the steps, and package master for the record.
//
// Dead letters and republished messages arrive like those of a client. The records about delayed messages call AwaitSlave.
// Deliveries to groups do not wait for the slave, and neither do the control log and the order logs.
//
// # Concurrency and failure
//
// All exported methods are safe for concurrent use. Held acknowledgements exist only in memory. If they are lost with
// their broker, the producers time out and retry.
package confirmations
