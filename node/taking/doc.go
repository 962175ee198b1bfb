// Package taking has logs take over streams of other NATS servers.
//
//	keeper := taking.New(taking.Deps{…})
//	go keeper.Work(ctx, log)               // for each log that the node leads
//	taking.Orders{keeper}.TakeLog(ctx, …)  // begins, cuts over, gives up
//
// A log that takes over a stream is closed to producers, and gets the stream's messages at the same
// offsets, by the way of a restore. It is served and copied like any other meanwhile. When a person
// says so the stream loses its subjects, the log comes to its end, and opens.
//
// # Guarantees
//
//   - An offset has the stream's message of that number, or nothing, in every region, whatever is
//     killed: what is written twice is the same both times, and what can't be told from a loss is
//     recorded before anything stands behind it.
//   - The log opens with all that its stream has ever acknowledged and still had, or by an order that
//     says that the other server is lost.
//   - Until then the stream is left as it is, but for a consumer that ends with the connection.
//
// # Concurrency and failure
//
// What has been ordered stands with the log's stream (state), so whoever leads the log goes on with
// it. One goroutine, Work, writes the log; orders change the state and wait. After any fault Work
// begins again behind what the log has. How to get into the other server is in the memory of the node
// that was told alone: after a restart a person may have to say it again, and the log's status asks
// for it.
package taking
