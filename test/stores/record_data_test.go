//go:build slow && stores

package stores

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// store publishes a message, and adds it to the recorder's account.
func (r *recorder) store(region, user string, m *nats.Msg) {
	ack := r.publish(region, user, m)
	if r.published[ack.Stream] == nil {
		r.published[ack.Stream] = map[uint64]message{}
	}
	r.published[ack.Stream][ack.Sequence] = message{offset: ack.Sequence, subject: m.Subject, header: m.Header, body: m.Data}
}

// fillLogs leaves logs with several epochs, a changed number of queues, and a ledger.
func (r *recorder) fillLogs() {
	for _, region := range regions {
		r.storeBatch(region, "first", 24)
	}
	r.operate("log queues ORDERS 3 --region " + east)
	r.storeBatch(east, "second", keys)
	if r.has("revert") {
		r.revertAndFetch()
	}
	r.revertAndOrphan()
	for _, region := range regions {
		r.storeBatch(region, "third", 2*keys)
		// The view keeps one of these two copies.
		r.store(region, "", newMessage("events.retried", "retried", "event in both regions"))
	}
	r.store(east, "", newMessage("events.empty", "empty", ""))
	r.store(east, "", newMessage("events.binary", "binary", "\x00\xff\r\n"))
	// These fill a sealed block of 1,024 offsets, and a block file of 8 MB. Only a full file is compressed.
	for i := range 1100 {
		r.store(east, "", newMessage(fmt.Sprint("archive.", i%keys), fmt.Sprint(i), fmt.Sprint(i, strings.Repeat(".", 8000))))
	}
	r.store(west, "", newMessage("archive.0", "west", "archived in eu-west"))
	r.verify()
}

func (r *recorder) storeBatch(region, batch string, n int) {
	for i := range n {
		id := fmt.Sprintf("%s-%s-%d", region, batch, i)
		order := newMessage(fmt.Sprintf("orders.%d.paid", i%keys), id, "order "+id)
		order.Header["Trace"] = []string{"a b", "c"}
		r.store(region, "", order)
		r.store(region, "", newMessage(fmt.Sprint("events.", i%keys), id, "event "+id+strings.Repeat(".", i*i)))
		if i < keys {
			r.store(region, "", newMessage(fmt.Sprint("clicks.", i), id, "click "+id))
		}
	}
}

// revertAndFetch reverts us-east to older disk images. Its logs fetch their newest entries from eu-west, keep them in the
// form of a replica, and begin new epochs.
func (r *recorder) revertAndFetch() {
	revert := r.takeImages(east)
	r.storeBatch(east, "fetched", keys)
	r.verify()
	r.end(east, (*lab.Process).Kill)
	revert()
	r.start(east)
	r.verify()
}

// revertAndOrphan reverts eu-west to an older disk image while us-east is down. The messages that only us-east has then
// move to its ledger.
func (r *recorder) revertAndOrphan() {
	revert := r.takeImages(west)
	for i := range keys {
		id := fmt.Sprint("orphan-", i)
		ack := r.publish(west, "", newMessage(fmt.Sprintf("orders.%d.paid", i), id, "order "+id))
		r.want.Ledger = append(r.want.Ledger, fmt.Sprintf("%s %d %s", ack.Stream, ack.Sequence, id))
	}
	slices.Sort(r.want.Ledger)
	r.verify()
	r.end(east, (*lab.Process).Interrupt)
	r.end(west, (*lab.Process).Kill)
	revert()
	r.start(west)
	r.storeBatch(west, "alone", keys)
	r.start(east)
	r.verify()
	r.await("ledger", func(ctx context.Context) error { return r.want.checkLedger(ctx, r.deployment) })
}

// takeImages restarts a region to copy its data directories. revert replaces the directories with those copies.
func (r *recorder) takeImages(region string) (revert func()) {
	r.verify()
	images := r.t.TempDir()
	r.end(region, (*lab.Process).Interrupt)
	for _, n := range r.nodesOf(region) {
		must.NoError(r.t, os.CopyFS(filepath.Join(images, n.name), os.DirFS(filepath.Join(r.dir, n.name))))
	}
	r.start(region)
	return func() {
		for _, n := range r.nodesOf(region) {
			must.NoError(r.t, os.RemoveAll(filepath.Join(r.dir, n.name)))
			must.NoError(r.t, os.CopyFS(filepath.Join(r.dir, n.name), os.DirFS(filepath.Join(images, n.name))))
		}
	}
}

func (r *recorder) deleteEntries() {
	remove := func(part, command string, match func(message) bool) {
		r.operate(fmt.Sprintf(command, part))
		for offset, m := range r.published[part] {
			if match(m) {
				r.deleted = append(r.deleted, string(m.body))
				delete(r.published[part], offset)
			}
		}
	}
	remove("EVENTS@us-east", "log purge %s --before 10", func(m message) bool { return m.offset < 10 })
	remove("EVENTS@us-east", "log delete %s 15", func(m message) bool { return m.offset == 15 })
	remove("EVENTS@eu-west", "log purge %s --subject events.4", func(m message) bool { return m.subject == "events.4" })
	remove("ORDERS-0@us-east", "log delete %s 3", func(m message) bool { return m.offset == 3 })
	inFullFile := slices.Sorted(maps.Keys(r.published["ARCHIVE@us-east"]))[500]
	remove("ARCHIVE@us-east", fmt.Sprintf("log delete %%s %d", inFullFile), func(m message) bool { return m.offset == inFullFile })
	r.verify()
}

// home returns the region for what a pair cannot have: clients' own streams, and the home of a bucket.
func (r *recorder) home() (region string, replicas int) {
	if r.brokers == pair {
		return west, 1
	}
	return east, r.brokers
}

// fillOwnStreams creates a client's stream and a team's stream, each with a deleted message.
func (r *recorder) fillOwnStreams() {
	if !r.has("own") {
		return
	}
	region, replicas := r.home()
	r.want.Team = region
	for _, s := range []stream{{Name: "JOBS", Topic: "jobs"}, {Name: teamStream, Topic: "carts", User: teamUser}} {
		s.Regions = []string{region}
		var created jetstream.Stream
		r.await("create "+s.Name, func(ctx context.Context) (err error) {
			created, err = r.client(region, s.User).CreateStream(ctx, jetstream.StreamConfig{Name: s.Name, Subjects: []string{s.Topic + ".>"}, Replicas: replicas})
			return err
		})
		for i := range 12 {
			r.store(region, s.User, newMessage(fmt.Sprint(s.Topic, ".", i), fmt.Sprint(i), fmt.Sprint(s.Topic, " ", i)))
		}
		must.NoError(r.t, created.DeleteMsg(r.t.Context(), 4))
		delete(r.published[s.Name], 4)
		r.want.Streams = append(r.want.Streams, s)
	}
}

// fillBuckets creates a replicated bucket and a client's own, with overwritten and deleted keys.
func (r *recorder) fillBuckets() {
	if !r.has("buckets") {
		return
	}
	home, replicas := r.home()
	other := regions[1-slices.Index(regions, home)]
	r.operate("bucket create " + sharedBucket + " --history 5 --home " + home)
	r.await("create a client's bucket", func(ctx context.Context) error {
		_, err := r.client(home, "").CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "sessions", History: 5, Replicas: replicas})
		return err
	})
	for _, b := range []bucket{{Name: sharedBucket, Regions: []string{home, other}}, {Name: "sessions", Regions: []string{home}}} {
		var kv jetstream.KeyValue
		var number uint64
		for _, region := range b.Regions {
			for _, key := range []string{"color", "size", "obsolete"} {
				value := key + " in " + region
				r.await("put "+value, func(ctx context.Context) (err error) {
					if kv, err = r.client(region, "").KeyValue(ctx, b.Name); err == nil {
						number, err = kv.PutString(ctx, key, value)
					}
					return err
				})
				b.History = append(b.History, revision(number, jetstream.KeyValuePut, key, value))
			}
		}
		must.NoError(r.t, kv.Delete(r.t.Context(), "obsolete"))
		b.History = append(b.History, revision(number+1, jetstream.KeyValueDelete, "obsolete", ""))
		r.want.Buckets = append(r.want.Buckets, b)
	}
}

// ackWait is short, because a check waits that long for the pending messages.
const ackWait = 5 * time.Second

// fillConsumers creates groups and durable consumers that have processed some of their messages.
func (r *recorder) fillConsumers() {
	r.want.Backlogs = map[string]map[string]uint64{}
	r.operate("group create BILLING --topic orders.> --ack-wait " + ackWait.String())
	r.operate("group create " + deadLetterGroup + " --topic orders.> --max-deliver 3")
	r.operate("group create CACHES --topic orders.> --scope everywhere --ack-wait " + ackWait.String())
	groups := []string{"BILLING", deadLetterGroup}
	if r.has("durables") {
		r.createDurable(consumer{Name: "SHIPPING", Stream: "ORDERS", Regions: regions}, "orders.>")
		groups = append(groups, "SHIPPING")
	}
	parts := slices.Sorted(maps.Keys(r.published))
	parts = slices.DeleteFunc(parts, func(name string) bool { return !strings.HasPrefix(name, "ORDERS") })
	for _, name := range groups {
		c := r.consume(consumer{Name: name, Stream: "ORDERS", Regions: regions}, parts...)
		backlog := map[string]uint64{}
		r.await("parts of "+name, func(ctx context.Context) (err error) {
			backlog, err = r.readBacklog(ctx, name) // also has the parts of dead letters
			return err
		})
		for part := range backlog {
			backlog[part] = uint64(len(c.Pending[part]) + len(c.Undelivered[part]))
		}
		r.want.Backlogs[name] = backlog
		if name == deadLetterGroup {
			r.awaitDeadLetters(c)
		}
	}
	r.consume(consumer{Name: "CACHES", Stream: "ORDERS", Regions: []string{east}}, parts...)
	r.consume(consumer{Name: "CACHES", Stream: "ORDERS", Regions: []string{west}}, parts...)

	// These are consumers on an origin, on a replica, and on clients' own streams.
	for _, part := range []string{"EVENTS@us-east", "EVENTS@eu-west"} {
		c := consumer{Name: "READER", Stream: part, Regions: []string{east}}
		r.createDurable(c, "events.>")
		r.consume(c, part)
	}
	for _, s := range r.want.Streams {
		c := consumer{Name: "WORKER", Stream: s.Name, Regions: s.Regions, User: s.User}
		r.createDurable(c, "")
		r.consume(c, s.Name)
	}
}

func (r *recorder) createDurable(c consumer, filter string) {
	r.await("create "+c.String(), func(ctx context.Context) error {
		config := jetstream.ConsumerConfig{Durable: c.Name, FilterSubject: filter, AckWait: ackWait}
		_, err := r.client(c.Regions[0], c.User).CreateOrUpdateConsumer(ctx, c.Stream, config)
		return err
	})
}

// consume processes the first two thirds of each stream, and adds the consumer to the contents. It acknowledges all but
// every fourth message. Those stay pending, or become dead letters of deadLetterGroup.
func (r *recorder) consume(c consumer, streams ...string) consumer {
	c.Acknowledged, c.DeadLettered = offsets{}, offsets{}
	c.Pending, c.Undelivered = offsets{}, offsets{}
	for _, name := range streams {
		region := c.Regions[0]
		if _, origin, _ := strings.Cut(name, "@"); slices.Contains(c.Regions, origin) {
			region = origin
		}
		all := slices.Sorted(maps.Keys(r.published[name]))
		n := len(all) * 2 / 3
		if isRejected(n - 1) {
			n++ // an early release creates a dead letter only at the next delivery
		}
		r.await("consume "+name+" as "+c.String(), func(ctx context.Context) error {
			js := r.client(region, c.User)
			handle, err := js.Consumer(ctx, name, c.Name)
			for err == nil && len(c.Acknowledged[name])+len(c.DeadLettered[name])+len(c.Pending[name]) < n {
				err = c.processNext(ctx, js, handle, name, all)
			}
			return err
		})
		for _, offset := range all {
			if !c.Acknowledged.has(name, offset) && !c.DeadLettered.has(name, offset) && !c.Pending.has(name, offset) {
				c.Undelivered.add(name, offset)
			}
		}
	}
	r.want.Consumers = append(r.want.Consumers, c)
	return c
}

// isRejected reports whether consume leaves the message with this index unacknowledged.
func isRejected(index int) bool { return index%4 == 1 }

func (c consumer) processNext(ctx context.Context, js jetstream.JetStream, handle jetstream.Consumer, stream string, all []uint64) error {
	m, err := handle.Next(jetstream.FetchMaxWait(5 * time.Second))
	if err != nil {
		return err
	}
	meta, err := m.Metadata()
	if err != nil {
		return err
	}
	offset := meta.Sequence.Stream
	switch {
	case !isRejected(slices.Index(all, offset)):
		if err := m.DoubleAck(ctx); err != nil {
			return err
		}
		c.Acknowledged.add(stream, offset)
	case c.Name == deadLetterGroup:
		// The reply makes sure that the next delivery is this message again.
		if _, err := js.Conn().RequestWithContext(ctx, m.Reply(), []byte("-NAK")); err != nil {
			return err
		}
		if meta.NumDelivered == 3 {
			c.DeadLettered.add(stream, offset)
		}
	default:
		c.Pending.add(stream, offset)
	}
	return nil
}

func (r *recorder) awaitDeadLetters(c consumer) {
	want := 0
	for _, list := range c.DeadLettered {
		want += len(list)
	}
	r.await("dead letters", func(ctx context.Context) (err error) {
		r.want.DeadLetters, err = r.readDeadLetters(ctx)
		if err == nil && len(r.want.DeadLetters) != want {
			err = fmt.Errorf("got %q, want those of %v", r.want.DeadLetters, c.DeadLettered)
		}
		return err
	})
}

// fillDelayed leaves delayed messages and transactions in each of their states.
func (r *recorder) fillDelayed() {
	if !r.has("delayed") {
		return
	}
	want := &delayed{}
	var pending []string
	for _, region := range regions {
		delay := func(name string, header nats.Header) delayedMessage {
			id := region + "-" + name
			m := newMessage(delayedSubject, id, id)
			maps.Copy(m.Header, header)
			ack := r.publish(region, "", m)
			return delayedMessage{Log: ack.Stream, Offset: ack.Sequence, ID: id}
		}
		want.Delivered = append(want.Delivered, delay("delivered", nats.Header{"Deliver-After": {"0s"}}).ID)
		r.decide(delay("dropped", nats.Header{"Deliver-After": {"3m"}}), "Drop", "dropped")
		pending = append(pending,
			delay("transaction", nats.Header{"Deliver-On": {"commit"}, "Producer": {"SHOP"}}).ID,
			delay("next-year", nats.Header{"Deliver-After": {"366d"}}).ID,
			delay("overdue", nats.Header{"Deliver-After": {"3m"}}).ID, // becomes due after the recording
		)
	}
	slices.Sort(pending)
	command := "delayed ls"
	if r.commit == "673c428" {
		command = "later ls"
	}
	r.await("delayed messages", func(ctx context.Context) error {
		var list struct{ Messages []delayedMessage }
		err := r.query(ctx, east, command, &list)
		want.Pending = list.Messages
		var got []string
		for _, m := range list.Messages {
			got = append(got, m.ID)
		}
		slices.Sort(got)
		return errors.Join(err, compareLines(got, pending))
	})
	r.want.Delayed = want
}
