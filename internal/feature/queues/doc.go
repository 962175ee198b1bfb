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
//   - No queue accepts a message in a generation until the streams show that all queues have reached it. Generations
//     therefore never overlap, and readers can preserve the order of each key.
//   - Producers are routed to the previous generation's queues until the new ones exist.
//   - A removed queue stays fenced and readable.
//
// When a region's brokers share a log's queues, each queue is pinned to one broker. While that broker is unreachable
// its queues are unavailable, and messages without a key go to the others.
//
// # Concurrency
//
// A Manager and its Queues are safe for concurrent use, except for Advance. It fences logs, and must run on the
// goroutine that fences them for a closed gate.
package queues
