// Package client is the Go client for geomq. It uses the standard NATS protocol and fails over between regions. This
// example publishes an order and receives one:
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
// The URL lists the addresses of several regions, the local one first.
//
// # Installation
//
// The package does not depend on the server. Point the module geomq at its git URL, ending in .git, and a branch, commit
// or tag:
//
//	go env -w GOPRIVATE=git.example.com
//	go mod edit -replace geomq=git.example.com/team/geomq.git@main
//	go mod tidy
//
// For a local clone, use -replace geomq=../geomq.
//
// Credentials come from the URL, as in nats://billing:PASSWORD@us-east:4222, or from the options that [Login] returns.
// docs/security.md explains users and teams.
//
// # Choosing an API
//
//	Producer.Produce       sends a message and waits until it is stored, failing over if necessary
//	Producer.ProduceAsync  the same without waiting; Flush waits for all messages
//	Producer.ProduceAll    the same for a batch, with an Ack for each message
//	Publish                sends to one region without retries, for tools such as geomq pub
//
//	Consume                reads the messages of all regions, deduplicated; the caller stores a Cursor
//	Entries, Batches       the same as iterators: for order, err := range client.Entries(ctx, cfg)
//	Follow                 the same without deduplication, for tools such as geomq sub
//	Work                   processes messages as a member of a consumer group; geomq stores the offsets
//	WorkBatches            the same in batches, in parallel
//
//	Producer.Confirm       waits until a message is replicated to other regions; ConfirmAll for several
//	Producer.Commit        commits a transactional message (see DeliveryOptions); Drop cancels it
//
// Use Hooks for metrics and tracing, as examples/tracing does with OpenTelemetry. The command geomq import publishes files.
//
// # Guarantees
//
// A Producer gives each message a UUIDv7 as its Nats-Msg-Id and returns once a log has acknowledged it. Until then it
// retries with the same key at each address in turn. A log discards duplicates within its duplicate window, and Consume
// discards them in any case. Publish makes one attempt at one address. ProduceAsync does not wait for the
// acknowledgement; Flush waits until every message is acknowledged or has failed, and Close does so for up to 25 s.
//
// Messages that a failed region had acknowledged but not replicated are unavailable until it recovers. If ConfirmAll
// fails for that reason, produce the messages again with the same IDs.
//
// A message can be delayed, or held until Commit, before it enters its log (see DeliveryOptions). Drop cancels it from any
// region. Answer responds to transaction checks, which regions send for messages whose producer has crashed.
//
// Consume delivers each key once across all origins and queues. If its Cursor is stored with the results of processing,
// this holds across crashes. A Cursor is valid in every region.
//
// Work joins a consumer group. Each message of every origin is processed by one member in any region, and is repeated
// only if its acknowledgement was lost with a region. RetryAfter and DeadLetter control what happens to a message that
// fails. WorkConfig.Create creates the group, and WorkConfig.Filter selects messages by their headers.
//
// Follow delivers the messages of each CommitLog once and in offset order, across reconnects. There is no order between
// CommitLogs. Replicated messages, and messages that an origin restored from another region, appear as their producers
// sent them, with the original subject, headers and body and the origin's timestamp.
//
// Token encodes any text as a single subject token, without collisions.
//
// # Consumer groups
//
//	cfg := client.WorkConfig{URL: urls, Group: "BILLING", Create: &client.GroupConfig{Topics: []string{"orders.>"}}}
//	err := client.Work(ctx, cfg, func(ctx context.Context, order client.Received) error { return bill(ctx, order) })
//
// Ordered groups, groups with the scope "everywhere" and groups over several logs must be created with geomq group
// create. If an operator has configured the group, the topics in Create must be the group's.
//
// A message that waits after RetryAfter counts towards MaxAckPending, and delivery stops at that limit. For a long wait,
// publish it again as a delayed message. Work does not prefetch for a group with MaxDeliver, because a crash would use up
// a delivery of each prefetched message.
//
// # Transactions
//
//	ack, err := producer.Produce(ctx, client.Message{Subject: "orders.paid", Body: order, Terms: client.DeliveryOptions{Producer: "SHOP"}})
//	if err != nil {
//		return err
//	}
//	if err := pay(order); err != nil {
//		return errors.Join(err, producer.Drop(ctx, ack))
//	}
//	return producer.Commit(ctx, ack)
//
// Every instance also runs Answer for the name SHOP. examples/shop is a complete program.
//
// # Concurrency
//
// All functions are safe for concurrent use. Each call opens and closes its own connection; a Producer keeps one per
// address. Callbacks run sequentially on the calling goroutine, except that Work uses one goroutine per CommitLog and
// ProduceAsync one per Producer.
//
// # Failure
//
// If no broker is reachable at the start, a call fails immediately with ErrUnreachable. After that it reconnects until
// ctx ends. With several addresses, a client fails over to the next one within 5 s, even if the region hangs: a
// connection is considered lost after 3 s without a response (configurable with nats.PingInterval and
// nats.MaxPingsOutstanding in the Options). A Producer fails back to an earlier address 2 to 4 s after its region has
// recovered, and a group member after 3 to 5 s. A member does not move within a region, or to a region that does not
// have the group. Readers do not fail back.
//
// # Failback
//
// A Producer that has left its first address asks twice a second whether that region is healthy
// (GEOMQ.API.WELL.us-east). It also asks its current region, because a returning region does not know its own state at
// first. Producers thus fail back together with consumer groups, which strict order requires. If a healthy region still
// refuses the topic, the Producer doubles its delay, up to 5 minutes.
//
// A fixed delay in the client would have to match failover.home_after, and a test message could be accepted by a
// drained or returning region.
//
// # Testing
//
// Package clienttest runs regions inside a test process and simulates their failure.
package client
