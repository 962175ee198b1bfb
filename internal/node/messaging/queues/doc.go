// Package queues partitions a region's logs into queues, and changes the number of queues while producers are writing.
//
//	m := queues.New(queues.Deps{…})
//	held, err := m.Start(ctx) // before any log is opened
//	queue := m.Queue(log)     // for each log
//	m.Advance(ctx)            // periodically, while logs are open
//
// Each layout is a logs.Generation. It is stored durably (Decisions) in the region's journal or at the voters of an
// elected master, and then overrides the configuration.
//
// # Guarantees
//
//   - A change has no coordinator. The leader of each queue fences it and records an epoch that starts the new
//     generation. A new leader continues the change.
//   - No queue accepts a message in a generation until their definitions show that all queues have reached it. Generations
//     therefore never overlap, and readers can preserve the order of each key.
//   - Producers are routed to the previous generation's queues until the new ones exist.
//   - A removed queue stays fenced and readable.
//
// When a region's brokers share a log's queues, each queue is pinned to one broker. While that broker is unreachable
// its queues are unavailable, and messages without a key go to the others.
//
// # Changing the number of queues
//
// After a change, the new messages of a key go to another queue, and readers in every region must see the old ones
// first. The generation is therefore part of an epoch, which reaches a replica before its entries. A record in the
// control log could arrive after them. Plain consumers must observe the order of generations themselves.
//
// Producers usually wait less than a second. If a broker fails meanwhile, they wait until its queues have a new leader.
// With mode multi-master they wait for that broker, because no other knows where its queues end.
//
// A master and its slaves share no journal, and the control log may lose its last records with a master. The layout
// is therefore stored at the voters, since a journal on every node would require all nodes to be up. The voters store
// at most vote.MaxLogs queues, including closed ones and the control log. If the master fails before it replies, the next master
// may still apply the change.
//
// # Concurrency
//
// A Manager and its Queues are safe for concurrent use, except for Advance. It fences logs, and must run on the
// goroutine that fences them for a closed gate.
package queues
