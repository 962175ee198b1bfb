// Package client is how programs and geomq's own commands talk to regions as
// ordinary NATS clients. This sends an order and receives one, in whatever region answers:
//
//	producer, err := client.NewProducer(ctx, client.ProducerConfig{URL: urls})
//	if err != nil {
//		return err
//	}
//	defer producer.Close()
//	if _, err := producer.Produce(ctx, client.Message{Subject: "orders.created", Body: []byte("12 apples")}); err != nil {
//		return err
//	}
//	return client.Consume(ctx, client.FollowConfig{URL: urls, Log: "ORDERS", Max: 1},
//		func(order client.Received) error { return eat(order.Body) })
//
// # Which one to take
//
//	Producer.Produce       sends a message and returns when a log has it, in another region if need be
//	Producer.ProduceAsync  the same without waiting for each message; Flush waits for all of them
//	Producer.ProduceAll    the same for a batch, with an Ack for each message
//	Publish                sends to one region, and tries once: for tools such as geomq pub
//
//	Consume                reads what all regions have written, each key once; who reads keeps a Cursor
//	Entries, Batches       the same for a loop: for order, err := range client.Entries(ctx, cfg)
//	Follow                 the same with every copy that a producer sent again: for tools such as geomq sub
//	Work                   shares the entries with other members of a consumer group, which geomq remembers
//	WorkBatches            the same with many entries in one transaction, on all processors
//
//	Producer.Confirm       waits until other regions have a message; ConfirmAll until they have many
//	Producer.Commit        lets a message come that waits for its producer's word (Terms); Drop has it never come
//
// Hooks tell metrics and traces what happens. Files are imported by package importer.
//
// # Guarantees
//
// A Producer gives each message a UUIDv7 as its Nats-Msg-Id and returns once a log
// has acknowledged it. While none does, it sends the message again under the same
// key, to one address after the other; inside a log's duplicate window the log
// recognises it, and Consume does in any case. Publish is the same for one address
// and one try. ProduceAsync is Produce for who doesn't wait; Flush and Close wait until all is acknowledged or has failed.
//
// A message may wait for its time, or for Commit, before it comes into its log (Terms). Drop recalls it, in any
// region. Answer tells regions that ask what is to become of messages whose producer has died.
//
// Consume delivers each key once, over all origins and queues. Its Cursor, saved
// with the work, makes that hold through crashes, and is good in every region.
//
// Work makes a program a member of a consumer group: each entry of all origins is worked
// on by one member, in whatever region, and again only if its acknowledgement was lost
// with a region. RetryAfter and DeadLetter say what becomes of one that fails. WorkConfig.Create
// creates the group, and WorkConfig.Filter selects messages by their headers.
//
// Follow delivers the entries of each CommitLog in the order of their offsets,
// each once, whatever happens to the connection meanwhile. Between two
// CommitLogs there is no order. Entries of replicas, and those that an
// origin had lost and got back from another region, are shown as their producers
// sent them: subject, headers and body unescaped, the origin's time.
//
// Token turns any text into one token of a subject, and no two texts into the
// same one.
//
// # Concurrency
//
// Each call opens its own connection and closes it again, a Producer keeps one per
// address; callbacks run on the goroutine that made the call, one at a time, but for
// those of Work, of which each CommitLog has its own, and of ProduceAsync, of which a Producer has one. Every
// function may be called from any number of goroutines.
//
// # Failure
//
// A broker that can't be reached at the beginning is an error at once
// (ErrUnreachable); one that goes away later is waited for, until ctx ends. Who has
// several addresses goes on at the next one, within 5 s also where a region stands
// still: one that gives no sign of life for 3 s counts as lost (nats.PingInterval and
// nats.MaxPingsOutstanding among the Options change that). A Producer comes back to an earlier address 2 to 4 s after
// that one's region has recovered, and a member of a group after 3 to 5 s; readers stay where they are.
//
// # Testing against it
//
// Package clienttest runs regions in the process of a test, and loses one of them.
package client
