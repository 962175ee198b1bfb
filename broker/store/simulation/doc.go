// Package simulation tests shards under faults, with fake disks, a fake network and a fake clock. It has only tests.
//
// A schedule runs the real packages publish, shard, consensus, wal and commitlog of one to five brokers on one goroutine, so its seed
// determines it. Producers, an operator and readers work while faults strike. Then the faults end, and the shard must converge.
// The checks are these:
//
//   - No entry that was acknowledged or read is lost, unless no disk has it any more, and its part was then unclean.
//   - A new leader has the end of each part, and the message IDs of the window.
//   - No offset has two entries, unless most disks were lost, and the survivor had missed an election.
//   - No message ID has two offsets within its window, and no deleted entry returns.
//   - Each producer's messages are stored in the order in which it has sent them.
//   - A confirmed read has everything that was acknowledged before it began.
//   - A duplicate is answered only once its original is committed.
//   - In the end the placed brokers are the voters, their copies are equal and undamaged, and the others have no files.
//
// The tests with the build tags slow and mutation prove that the checks can fail.
//
// A failure names its seed. This repeats one schedule with a trace, and the next line runs many more than the default:
//
//	GEOMQ_SEED=7 go test ./broker/store/simulation -run 'TestFaults/all$' -schedules 1 -trace -v
//	go test ./broker/store/simulation -schedules 2000
package simulation
