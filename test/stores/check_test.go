//go:build slow && stores

package stores

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// newBody begins the body of each message that the check publishes.
const newBody = "new "

// check verifies that a running deployment has these contents, and that it continues to work.
func (c *contents) check(d *deployment) {
	c.awaitUnchanged(d)

	var all []*members
	for _, consumer := range c.Consumers {
		all = append(all, c.join(d, consumer))
	}
	if c.Delayed != nil {
		c.Delayed.commitTransactions(d)
	}
	for _, b := range c.Buckets {
		b.update(d)
	}
	for _, m := range all {
		d.await("drain "+m.String(), m.checkDrained)
	}

	c.publishNew(d)
	for _, m := range all {
		d.await("new messages for "+m.String(), m.checkContinues)
	}
	d.verify("--brokers")
	if c.Team != "" {
		checkTeam(d, c.Team)
		checkRoles(d)
	}
}

// awaitUnchanged runs the checks that only read.
func (c *contents) awaitUnchanged(d *deployment) {
	for _, check := range []struct {
		name string
		run  func(context.Context, *deployment) error
	}{
		{"backlogs", c.checkBacklogs},
		{"buckets", c.checkBuckets},
		{"delayed messages", c.checkDelayed},
		{"epochs", c.checkEpochs},
		{"dead letters", c.checkDeadLetters},
		{"ledger", c.checkLedger},
	} {
		d.await(check.name, func(ctx context.Context) error { return check.run(ctx, d) })
	}
	for _, s := range c.Streams {
		for _, region := range s.Regions {
			d.await(s.Name+" in "+region, func(ctx context.Context) error { return s.check(ctx, d.client(region, s.User)) })
		}
	}
}

func (s stream) check(ctx context.Context, js jetstream.JetStream) error {
	if s.Digests != nil {
		return s.checkDigests(ctx, js)
	}
	return s.checkEntries(ctx, js)
}

func (s stream) checkEntries(ctx context.Context, js jetstream.JetStream) error {
	messages, err := readEntries(ctx, js, s.Name)
	if err != nil {
		return err
	}
	recorded := slices.DeleteFunc(slices.Clone(messages), func(m message) bool { return m.offset > s.Last })
	if err := compareLines(describe(recorded), s.Entries); err != nil {
		return err
	}
	// Only delayed messages add entries by themselves, and checkDelayed counts those.
	if added := messages[len(recorded):]; len(added) > 0 && !strings.HasPrefix(s.Name, delayedLog) {
		return fmt.Errorf("offset %d was never published: %s", added[0].offset, added[0].content())
	}
	return nil
}

func (s stream) checkDigests(ctx context.Context, js jetstream.JetStream) error {
	messages, err := readStream(ctx, js, s.Name)
	if err != nil {
		return err
	}
	got := map[uint64]string{}
	for _, m := range messages {
		got[m.offset] = m.storedDigest()
		if got[m.offset] != s.Digests[m.offset] {
			got[m.offset] = m.expecting().storedDigest()
		}
	}
	for _, offset := range slices.Sorted(maps.Keys(s.Digests)) {
		if got[offset] != s.Digests[offset] {
			return fmt.Errorf("offset %d has the digest %q, want %q", offset, got[offset], s.Digests[offset])
		}
	}
	return nil
}

// checkEpochs verifies that each part has its recorded epochs. Opening a copy adds another.
func (c *contents) checkEpochs(ctx context.Context, d *deployment) error {
	epochs, err := d.readEpochs(ctx)
	if err != nil {
		return err
	}
	for part, want := range c.Epochs {
		got := epochs[part]
		if !slices.Equal(got[:min(len(got), len(want))], want) {
			return fmt.Errorf("%s has the epochs %v, which must begin with %v", part, got, want)
		}
	}
	return nil
}

func (c *contents) checkBacklogs(ctx context.Context, d *deployment) error {
	for group, want := range c.Backlogs {
		got, err := d.readBacklog(ctx, group)
		if err != nil {
			return err
		}
		if d.restored && c.BackupLacksGroupAcks {
			continue // the members check which messages are repeated
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("the backlog of %s is %v, want %v", group, got, want)
		}
	}
	return nil
}

func (c *contents) checkDeadLetters(ctx context.Context, d *deployment) error {
	got, err := d.readDeadLetters(ctx)
	if err == nil && !slices.Equal(got, c.DeadLetters) {
		err = fmt.Errorf("the dead letters are %q, want %q", got, c.DeadLetters)
	}
	return err
}

func (c *contents) checkLedger(ctx context.Context, d *deployment) error {
	got, err := d.readLedger(ctx)
	if err != nil {
		return err
	}
	return compareLines(got, c.Ledger)
}

func (c *contents) checkBuckets(ctx context.Context, d *deployment) error {
	for _, b := range c.Buckets {
		if err := b.check(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (b bucket) check(ctx context.Context, d *deployment) error {
	for _, region := range b.Regions {
		got, err := readBucket(ctx, d.client(region, ""), b.Name)
		if err == nil {
			err = compareLines(got, b.History)
		}
		if err != nil {
			return fmt.Errorf("bucket %s in %s: %w", b.Name, region, err)
		}
	}
	return nil
}

// update compares and sets a key in the bucket's last region, which is not its home, and waits for the new history.
func (b bucket) update(d *deployment) {
	var number uint64
	d.await("update bucket "+b.Name, func(ctx context.Context) error {
		kv, err := d.client(b.Regions[len(b.Regions)-1], "").KeyValue(ctx, b.Name)
		if err != nil {
			return err
		}
		entry, err := kv.Get(ctx, "color")
		if err != nil {
			return err
		}
		number = entry.Revision()
		if string(entry.Value()) != "new" { // an attempt that timed out may have succeeded
			number, err = kv.Update(ctx, "color", []byte("new"), number)
		}
		return err
	})
	b.History = append(slices.Clone(b.History), revision(number, jetstream.KeyValuePut, "color", "new"))
	d.await("read the update of "+b.Name, func(ctx context.Context) error { return b.check(ctx, d) })
}

// publishNew publishes to each queue of each log in both regions, and to the clients' own streams.
func (c *contents) publishNew(d *deployment) {
	last := map[string]uint64{}
	for _, s := range c.Streams {
		last[s.Name] = max(last[s.Name], s.Last)
	}
	publish := func(region, user, topic string) {
		for key := range keys {
			id := fmt.Sprintf("%s%s %d in %s", newBody, topic, key, region)
			ack := d.publish(region, user, newMessage(fmt.Sprintf("%s.%d.new", topic, key), id, id))
			if ack.Sequence <= last[ack.Stream] {
				d.t.Errorf("a new message got offset %d of %s, which already ended at %d", ack.Sequence, ack.Stream, last[ack.Stream])
			}
			last[ack.Stream] = ack.Sequence
		}
	}
	for _, topic := range c.Topics {
		for _, region := range regions {
			publish(region, "", topic)
		}
	}
	for _, s := range c.Streams {
		if s.Topic != "" {
			publish(s.Regions[0], s.User, s.Topic)
		}
	}
}

// keys is the number of different keys in the subjects of a log.
const keys = 7

func newMessage(subject, id, body string) *nats.Msg {
	return &nats.Msg{Subject: subject, Header: nats.Header{jetstream.MsgIDHeader: {id}}, Data: []byte(body)}
}

// compareLines returns an error with the first difference.
func compareLines(got, want []string) error {
	for i := range max(len(got), len(want)) {
		switch {
		case i == len(got):
			return fmt.Errorf("got nothing, want %q", want[i])
		case i == len(want):
			return fmt.Errorf("got %q, want nothing more", got[i])
		case got[i] != want[i]:
			return fmt.Errorf("got %q, want %q", got[i], want[i])
		}
	}
	return nil
}

// expectError returns nil if err contains text.
func expectError(err error, text string) error {
	if err == nil || !strings.Contains(err.Error(), text) {
		return fmt.Errorf("got %v, want an error with %q", err, text)
	}
	return nil
}
