// Package later says what becomes of messages that wait: for their time, or for the word of their producer.
//
//	var m later.Machine
//	m.Take("us-east", 17, record) // each entry of each region's log of waiting messages, in its order
//	for _, task := range m.Due(time.Now(), "us-east", 500) {
//		// do it, and write down that it is done: that is a record, too
//	}
//
// Each region has a log in which its clients' messages wait, and in which it writes what was said and done about
// anybody's. Every region reads all of them, and so knows what waits anywhere. One region at a time carries out what
// is due of an origin: the origin itself, or who stands in for it.
//
// # Guarantees
//
// It doesn't matter in which order the regions' logs are read, nor whether an entry comes again. Of a commit and a drop
// the one counts that is read first; others may read the other one first, so that what was done tells who has won. A
// task is given out once, until it is handed back by Again.
//
// That a message stands in no log twice needs more than the machine, since a region may die between doing
// something and writing it down. Whoever gives out tasks
//
//   - has read before what the others have written, as far as they answer;
//   - writes in the second before it publishes anything what has become of messages, and be it of none. So whoever
//     comes next finds what was published and not recorded close behind that (Wrote).
//
// # Concurrency
//
// A Machine belongs to one goroutine at a time. It needs some 40 bytes for each message that waits.
//
// # Testing against it
//
// It knows no clock, no disk and no network. Its test plays regions that die, return and hear late.
package later
