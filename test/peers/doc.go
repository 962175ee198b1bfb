// Command peers measures geomq against RocketMQ, Kafka with MirrorMaker 2, and plain NATS. It prints a Markdown table for
// each comparison. docs/performance.md has the results, and -help lists the flags.
//
//	go run -C test/peers . -input "$PWD/events.json.gz"
//
// It needs Linux, and a JDK 25 and Maven for the comparisons with RocketMQ and Kafka. It must run in its own directory,
// where it finds its Java programs.
//
// A comparison starts its systems as child processes on loopback, and gives each one a turn in every round. A turn consists
// of measurements. A comparison that loses a message or fails otherwise prints no table; the others still run, and the
// exit code is 1.
//
// # Comparisons
//
// A full run downloads RocketMQ 5.5.1 and Kafka 4.4.0, and needs about 10 GB of disk space. The flag -compare selects
// from these comparisons, whose numbers of messages scale with -events:
//
//   - rocketmq-async and rocketmq-sync run RocketMQ's Java client against geomq and against RocketMQ's broker, in that
//     flush mode. The client sends 30,000 messages synchronously, 30,000 asynchronously and 140,000 in batches, and a
//     new group reads them all.
//   - rocketmq-replicated does the same with three copies. RocketMQ flushes asynchronously.
//   - kafka replicates 200,000 messages between two regions, over a WAN and on loopback.
//   - nats reads 200,000 messages with a durable consumer on ORDERS, in one of three regions, and on a plain
//     nats-server. It also reads 2,000 one at a time, with confirmed acknowledgements, and all with an ordered consumer.
//   - nats-replicated does the same with three brokers in that region, and a plain cluster of three.
//   - nats-synced and nats-synced-replicated publish 2,000 messages one at a time to one such region. Plain NATS has
//     sync_interval: always.
//   - groups creates 100 durable consumers (-groups) on such clusters, each with a topic and a member of its own. geomq's
//     log has four queues. It measures the three brokers for 15 s while they are idle, and for 15 s at one message per
//     second and group. It then kills a broker without clients, and then the region, and waits until each group has four new
//     messages. Idle clusters would slow each other down, so each turn starts its own, and there is no warm-up.
//   - backlog creates as many durable consumers on one broker, and publishes 200,000 messages to their topics in rotation. It then
//     starts their members, 16 at a time, and measures until all have their messages. Each turn starts its own servers.
//   - logs starts such a cluster with 25 logs (-logs) of four queues (-queues), and waits until geomq status succeeds.
//     Plain NATS creates a stream for each part, one after the other. Each log gets a group with a member. It measures the
//     idle brokers, kills one, and then restarts all three. With -history, each part first stores that many events.
//   - slow-disk pipelines 200,000 messages to the logs of such a cluster in rotation, and to the only log of another one. It needs
//     strace, which delays each sync of each node by 5 ms.
//   - operations stores 200,000 events with IDs in one of two regions. It times gets, verify, trace, the console's search, backup,
//     restore, and the rebuild of the origin from an empty disk. It then publishes and consumes 100 MB of random bytes in small and in
//     large messages, and the events again with a subject each. Use it with -baseline, which gets flush: sync.
//   - gateway publishes and consumes as engine does, with mutual TLS through a standalone gateway. Use it with -baseline too.
//   - steady publishes 4,000 events at 1,000 per second without message IDs. It measures the TCP payload towards the
//     replica, and the latency from PublishAsync to a consumer there.
//   - volume measures the CPU time of 30,000 synchronous RocketMQ sends at the start, and again once the topic has five
//     million messages.
//   - engine compares this checkout with the binary of -geomq, such as 0.5.0, which gets flush: sync. Each is
//     one region with one queue. A client of the leader pipelines 200,000 messages without
//     and with IDs, and publishes 40,000 from 64 goroutines and 2,000 from one. A durable consumer on the part reads them
//     all. -tls adds mutual TLS and a users file to both.
//   - engine-replicated does the same with three brokers, and also pipelines through a follower. In further rounds it kills
//     the leader amid 64 publishers, which retry after 100 ms, and reads all acknowledged messages from the other two brokers.
//   - engine-idle measures three such brokers while they are idle. It takes -logs, -queues and -history, as logs does.
//
// The flag -geomq replaces only the server. client.ProduceAsync is always that of the checkout.
//
// # Method
//
//   - No system uses TLS by default, except in gateway. geomq syncs each message before it acknowledges it, except for a single broker in
//     rocketmq-async and volume. The peers do not, except in rocketmq-sync, nats-synced and the engine's comparisons. -dir must be on a real disk.
//   - RocketMQ gets three rounds of warm-up, Kafka two for each of its two topics, and the others one (three in
//     volume). A different system begins each round.
//   - A ratio is geomq's median divided by the peer's, before either is rounded. For Kafka, the better of one and four
//     partitions counts in each row.
//   - After each measurement, the file system is synced and the servers must become idle. geomq first gets 2 s, because
//     it seals a burst afterwards. Server CPU time includes this deferred work, and is the total of a system's servers.
//   - The WAN has a round trip of 80 ms, and 100 Mbit/s that all connections share. Replication on loopback passes the
//     same proxy. It terminates TCP, so there is no slow start and no packet loss.
//   - The clock of a catch-up starts when 16 KiB have entered the path, so the time to resume a link does not count. A
//     consumer's clock starts with its first message.
//   - A comparison fails unless both regions have exactly the published number of messages, consumers receive every
//     body unchanged, and the server then reports no lag for them. volume has no consumer, and checks the number of
//     stored messages.
//   - Memory is the peak of the servers' resident anonymous memory, sampled every 100 ms. It excludes the page cache,
//     including the files that RocketMQ maps. A JVM's memory mostly reflects its heap. Disk space is the allocated
//     size of all data directories at the end, with hard links counted once.
//   - Kafka's producer compresses for its broker, and that time is not in the servers' total. Kafka's replica is not
//     verified against its origin and has offsets of its own, whereas geomq's figures include its digests and seals.
//
// # Settings that differ from the defaults
//
//   - geomq gives RocketMQ clients a log with four queues. Its own producer is client.ProduceAsync, which gives each
//     message an ID, or PublishAsync of nats.go without IDs. Each has 4,000 messages in flight. The backlog of a
//     catch-up has no IDs.
//   - RocketMQ has four queues, and its name server runs in the broker's JVM. It has no key index and no timer wheel,
//     because geomq's log has neither. A busy broker delays requests instead of refusing them.
//   - For three copies, geomq runs a cluster of three brokers. RocketMQ runs a SYNC_MASTER and two slaves with
//     inSyncReplicas=2, so both wait for two copies. RocketMQ's consumer positions are not replicated synchronously,
//     whereas geomq's acknowledgements go through Raft.
//   - RocketMQ's client does not retry, and has timeouts of 30 s. One JVM serves both systems. The push consumer has
//     its default batch sizes and threads.
//   - Kafka's producer uses zstd at level 3 for the WAN and level 1 for loopback, batches of 512 KiB and linger.ms=20.
//     It is idempotent, as by default.
//   - MirrorMaker 2 runs in the replica's region, with a task for each partition. It fetches 16 MiB per partition, and
//     writes idempotent lz4 batches of 512 KiB. It sends no heartbeats, and an offset sync only every million messages.
//   - All JVMs use the parallel collector. Kafka's brokers, its producers and MirrorMaker's consumer let the kernel
//     size their socket buffers.
//
// # Profiles and noise
//
// The flag -profiles writes a CPU profile for each measurement. On a shared machine, the medians of three rounds of
// identical binaries can differ by 13 %, so a smaller difference proves nothing.
package main
