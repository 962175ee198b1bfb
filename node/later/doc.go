// Package later has messages wait for their time, or for the word of their producer, before they come into their log.
//
//	keeper := later.New(later.Deps{…})
//	go keeper.Work(ctx, log) // for this region's own log of waiting messages, while this node leads it
//
// What becomes of a message is decided by package geo/later, which is pure. A Keeper reads the logs of all regions into
// its machine, publishes what is due where this region does an origin's work, and writes down that it has. It hears
// clients at "later." and a topic: their messages are looked at before they are stored, so that who can't be helped
// is told so at once.
//
// # Failure
//
// What was published and not written down is found in the logs before anything is given out: after a start, and when
// another region did the work before. Nothing is given out either before others were asked what they know. Who does a
// region's work goes by its own clock.
//
// # Concurrency
//
// One goroutine publishes; a word of clients waits for it, and finds what came of it in the logs, wherever it was said.
package later
