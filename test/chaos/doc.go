// Package chaos runs geomq deployments as child processes, injects faults, and checks the result against the invariants
// in docs/ARCHITECTURE.md.
//
// Dev runs `geomq dev`. Regions runs one `geomq server` process per broker, with a proxy on each replication path. Its
// methods inject process faults (Kill, Launch, Restart, Stop, Continue), disk faults (PowerCut, Image, RestoreImage, Wipe)
// and network faults (Cut, Heal, Delay, Slice, Rate). InspectDisk reads the disk of a killed region, and a volume
// (volume_slow_test.go) is a disk that can fill up, fail or hang. A typical test calls
// StartRegions and StartWorkload, injects faults, and runs the checker; see recovery_test.go.
//
// A Workload runs producers in some regions and readers in all. A History records acknowledgements and reads. Evaluate
// compares it with the final state of the regions and reports each violated invariant (I1 to I5, I9) with its offsets.
// After a disk fault (RecordDiskLoss), an acknowledged entry may be missing only if a ledger holds it, or if it was
// never observed in a region whose disk survived. The latter entries are counted. Empty offsets must be covered by the
// epoch table. A republished orphan may be out of order or a duplicate, but must be the message that its header names.
//
// # Randomized tests
//
// TestLab draws faults from a seed that it prints. GEOMQ_SEED replays the same faults with the same order and
// durations, although process scheduling still varies. TestSlowLab (build tag slow) runs each fault mix for
// GEOMQ_LAB_SECONDS. TestSlowCampaign repeats this for many seeds, appends the results to the file named by
// GEOMQ_CAMPAIGN, and skips the runs that are already in it. GEOMQ_BINARY selects a prebuilt binary, for example one
// with an injected bug that the tests must detect, and GEOMQ_CAMPAIGN_COMMIT builds the binary of a commit.
//
// docs/reliability.md has the command and the results of each mix. GEOMQ_CAMPAIGN_SEEDS is a range such as 1-20. To
// repeat one seed, give it as both ends and name a new file. GEOMQ_CAMPAIGN_WORKERS runs several seeds at a time, but a
// run with three brokers in a region needs a whole core, or their Raft groups lose their leaders. GEOMQ_LAB_LOGS names
// a directory for the regions' logs. The type result describes the lines of the file. In the rpo mix, its field nowhere
// counts the messages that were lost in asynchronous operation.
//
// The checkers have tests of their own, such as TestCheckerDetectsEachViolation, and `.ci/full mutations` checks that
// deliberate bugs are detected.
//
// # The basic mixes
//
// These mixes (faults_test.go) run three regions, whose links and gossip pass through proxies. In each region, a
// producer publishes up to 400 messages per second and retries unacknowledged ones with the same ID, and a reader
// records every offset.
//
// The seed modulo 4 selects the topology of us-east: one broker (0), a cluster (1), a master and a slave (2), or three brokers
// with one copy of each log, as in multi-master (3). Process and disk faults then target single brokers, and cuts spare gossip.
// A cluster may lose no acknowledged message with a disk. The master and the slave use double write if the seed modulo 8 is 6. The
// tests in double_write_slow_test.go destroy such a master, and check I18 (see Takeover).
//
//   - "kill -9 and restart" kills up to three processes at once, some again during startup.
//   - "cuts" resets or black-holes up to two paths between regions, or makes them one-way or half-open.
//   - "stop and continue" freezes a process for up to 8 s.
//   - "bad weather" combines those three on paths with high latency and low bandwidth.
//   - "power cuts and disk images" cuts the power of one or all machines, wipes a disk, or reverts it to an older
//     image. A power cut may lose no acknowledged message.
//   - "unsynced logs lose power" has only the power cuts, with flush: async.
//   - "everything at once" combines the faults of "bad weather" and "power cuts and disk images".
//   - "lost regions and orders" kills, freezes or partitions regions for up to 10 s, and runs region drain, rebuild,
//     remove and add, failover and failback. A group consumes the virtual stream meanwhile. It must process every
//     message, and repeat none that it acknowledged while all regions were healthy.
//   - "regions of several brokers" kills or freezes brokers, with the modes sync and async.
//   - "corrupt chunks" kills a broker, and then changes a byte in a segment of one of its logs.
//
// # The rate mix
//
// The mix "rate" (rate_*_test.go) offers 10,000 messages per second to three regions of one broker, and a group consumes them.
// One region at a time is killed, frozen or cut off for up to 10 s, or drained, and then fails back. Each producer has 1,000
// messages in flight, and catches up after an outage. The checks are those of "lost regions and orders", but the logs are read
// only at the end, and order is checked only among every 1,000th message of a producer. A run needs two cores to itself, and
// several gigabytes in TMPDIR.
//
// # The feature mix
//
// In the mix "features" (features_*_test.go), clients in every region send and cancel delayed messages, commit and roll
// back transactions, and write and watch a bucket. They consume through an ordered group, a group with dead letters,
// and a durable consumer that nats.go creates on the virtual stream. Each region has an ordered consumer, and a job
// resumes from its saved sequence in a random region. Clients record each call as succeeded, failed or unknown. Pure
// functions check that history against I10 to I16, and Porcupine checks the bucket for linearizability.
//
// The seed modulo 4 selects the topology: one broker in each region (0), one region with three (1), one with a master
// and a slave (2), or both (3). A round has up to three of the following, but one that damages a disk has no other:
//
//   - A region is killed, frozen, wiped or restored, or killed while a link is paused. Paths between single-broker
//     regions are partitioned or slow.
//   - In topology 0, a region is isolated, is killed during startup, loses power, or gets an old disk image. In the
//     others, a broker is killed or frozen, or a quorum is lost.
//   - An operation runs: region drain, remove, add or rebuild; failover or failback; log retire, repair, purge or
//     queues; link pause; a reload; bucket move; or a bucket or group is deleted and created again. A refusal is not a
//     violation.
//
// If a round affects only one region, the lab first leaves unfinished work there, and keeps the fault until that work
// is done (I15). At the end, it purges a subject with --wait, and searches all data directories for its messages (I20).
//
// # The init mix
//
// The mix "init" (init_*_test.go) runs the files that `geomq init` generates, with only the gateways' admin addresses
// and the data directories changed. It has a region of three brokers, a region of one, a witness, a standalone gateway
// for each region, TLS, two teams and the RocketMQ listener. Each team has a nats.go producer and a durable consumer in
// each region, which know only their gateway and have default settings. Three applications use RocketMQ's Go client,
// each with a producer and a push, orderly or broadcast consumer. With fewer than four cores, their log has two queues
// instead of eight.
//
// A round has one fault. A region or broker is killed or frozen, or its disks hang (fsfreeze, which needs root). Or the
// witness is killed, a gateway restarts, or a region is drained or drilled. The fault lasts until every application has
// processed a new message, and an outage lasts at least 15 s. The lab checks that:
//
//   - no NATS producer waits for more than 20 s, and processing resumes within 45 s, or 75 s for RocketMQ;
//   - every acknowledged message is processed, and only by its own team;
//   - no client leaves its gateway;
//   - a drill passes, and reports the longest wait of the NATS producers to within 5 s.
//
// A campaign's run begins with membership changes. A third region is added, removed, added again with or without its
// data, and removed again. Its messages must expire and be purged meanwhile, and no NATS application may reconnect or
// see a publish fail.
//
// # The damage mix
//
// The mix "damage" (damage_*_test.go) fills two regions with messages, seals, a bucket, a group and durable consumers,
// and waits until all copies are equal. It then damages one file of one node. It finds the files by walking the data
// directory, so it includes new kinds of files without a change. The seed selects each of the following, unless its
// variable is set:
//
//   - GEOMQ_DAMAGE_KIND and GEOMQ_DAMAGE_EXCEPT are regular expressions for the kinds of files to include and exclude,
//     such as log@origin/entries/segment.log or ^store/. If no kind matches, the run is skipped and lists the kinds.
//   - GEOMQ_DAMAGE_HOW is flip (a bit), zero (a sector), truncate or remove.
//   - GEOMQ_DAMAGE_STATE is running, stopped or killed.
//   - GEOMQ_DAMAGE_REGION is us-east, the origin of the longer log, or eu-west.
//   - GEOMQ_DAMAGE_BROKERS is 1 (13 of 16 seeds), 2 (master and slave) or 3.
//   - GEOMQ_DAMAGE_SIZE is small, or large in a third of the seeds. The longer log then has a full segment, and a
//     file of a log is damaged.
//   - GEOMQ_DAMAGE_WITH is a comma-separated list of retention, purge, compress, backup and async (flush: async).
//
// After the damage, and again after a restart of that node, the lab checks within 30 s each that:
//
//   - both logs accept messages, at offsets that were never acknowledged before;
//   - the group and the durable consumers receive every message at least once, and no purged one;
//   - `geomq verify` succeeds, every region holds every message and no purged one, and the bucket has every key;
//   - `geomq status` succeeds on every node, and at the end a backup does too;
//   - no other node reports the repair of a file.
//
// The lab runs no command that repairs anything. It only clears the report that a new epoch may have lost
// entries, after it has seen the group receive them.
//
// # The volume mix
//
// The mix "volumes" (volume_*_test.go) is a basic mix in which each node of us-east has a real file system on
// a thinly provisioned loop device. It needs root. The seed selects one, two or three brokers, the flush mode, and ext4 or XFS.
// These faults occur one at a time:
//
//   - One volume or all of them fail under their nodes, and are mounted again without a reboot.
//   - A volume's pool is full for some seconds, so that writeback fails. The volume is later mounted again.
//   - A node stops, and its volume returns with another device number.
//   - All brokers are killed.
//   - A client sends a conditional publish that is refused, and a line that resembles a write error. A node is then frozen.
//
// With flush sync, or in a cluster, no acknowledged message may be lost.
//
// # The rpo mix
//
// The mix "rpo" (rpo_*_test.go) checks I17: a log with the option confirm loses no acknowledged message with its
// region. One of three regions receives about 250 messages per second. nats.go publishes synchronously and
// asynchronously, retries with the same ID before the original can be confirmed, delays messages and commits
// transactions. RocketMQ's Go client sends with default settings. A run fails unless it has 20 acknowledgements of each
// kind.
//
// The lab first cuts and heals up to two paths. It then gives both paths of that region a one-way latency of 100 to
// 400 ms, and cuts or throttles some paths. Between 0.5 and 3.5 s later, it discards the data in flight, kills the region's
// nodes and deletes their disks. After the failover, both surviving regions must have every acknowledged message at its
// offset. Every acknowledged delayed message and commit must be delivered, the other transactions must be committable
// in a surviving region, and a group must have processed all of them.
//
// The seed selects:
//
//   - the topology, modulo 8: the destroyed region has three brokers (1) or a master and a slave (3), or its failover
//     region has a master and a slave (5). Otherwise each region has one broker;
//   - one to three queues, the flush mode, and whether the group also has members in the destroyed region;
//   - confirm.regions, which is 2 in a quarter of the seeds. Unless the fallback is async, the lab then runs `geomq log
//     admit` in the surviving regions, which could not deliver delayed messages otherwise;
//   - confirm.fallback, which is async in a third of the seeds. A message may then be lost, but only in a period of
//     asynchronous operation that the destroyed region has logged.
//
// To keep a run short, confirm.timeout is 1 s, link.heartbeat 500 ms and failover.down_after 2 s.
// TestSlowDestroyedRegionLosesMessagesWithoutConfirm runs the scenario without the option, and passes only if the
// checker reports a loss.
//
// # The retries mix
//
// The mix "retries" (retries_*_test.go) publishes 30 events per second to a confirmed log with three queues, through the
// gateways of three regions. After an error, or 5 s without a reply, a producer retries with the same ID through the next
// region's gateway. A plain and an ordered group have a nats.go member in each region. Members reject the first delivery
// of one message in 23, which does not count as processing it.
//
// A run has four faults, one at a time: a region is cut off for 1 to 3 s, cut off for 6 to 12 s, frozen for 2 to 10 s,
// and drained. The seed selects their order, regions and durations, and one-way latencies of 10 to 60 ms. With an even
// seed the members use the gateways, and otherwise they stay in their regions. With a multiple of five, us-east has three
// brokers, and cuts spare gossip. Failback begins after 1 s instead of 30 s. The lab checks that:
//
//   - every acknowledged message is stored at its offset (I1);
//   - each group has acknowledged at least one copy of every stored message (I6), and ends without a backlog;
//   - the ordered group processes a copy only after the earlier messages of its key and origin (I13).
//
// Duplicates do not fail a run. The lab logs each one with its cause, and a campaign prints the totals.
//
// # Planned operations
//
// TestSlowPlannedOperations observes the applications of the init mix from the start of each operation until 35 s after
// its end:
//
//	test/rocketmq/java/install v5
//	go test -tags slow,planned -timeout 45m -run TestSlowPlannedOperations -v ./test/chaos
//
// It uses nats.go behind gateways, and RocketMQ's Go and Java clients, all with default settings. Each client has an
// application whose handlers take up to 2 s, one that defers messages by 5 s and by an hour, and one with ordered keys.
// The applications do not retry failed publishes.
//
// A delivery pause lasts from the acknowledgement of a publish to the start of its first handler. A changed retry is a
// delivery with a wrong count, or a retry that is early or more than 3 s late. The upgrade from the previous release
// fails the test only if a message is lost.
//
// # Failover times
//
// TestSlowFailoverTimeline kills and restarts a region under the same applications; docs/failover.md has its command.
// TestSlowRegionFailureAtFullRate measures the failover of a region at 2,000 messages per second.
// TestSlowClientFailoverLatency and TestSlowClientsInJavaScript measure that of clients behind a gateway, and
// TestSlowMasterFailoverLatency, as root, that of a master.
//
// # Limits
//
// Package internal/tool/lab describes how the simulated network differs from a real one. Killing a process does not discard
// the page cache; PowerCut simulates that.
//
// [Regions.PowerCut] reverts each file and directory to a state that the disk could have held, up to 10 s earlier, and keeps only
// what the process has synced. It needs Linux 5.5, and its comment lists what the model omits.
// TestSlowNewBlockFilesSurviveAPowerCut also removes each new block file of a client's stream whose directory was not synced, as POSIX allows.
//
// Functions that take a testing.TB must be called from the test's goroutine. History is safe for concurrent use.
package chaos
