package restoring

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"geomq/broker"
	"geomq/broker/log/snapshot"
	"geomq/geo/entry"
)

// Difference is one way in which a restored region differs from its backup.
type Difference struct {
	Stream, Text string
	// Unexpected means that neither the stream's settings nor a documented rule explains it.
	Unexpected bool
}

func (d Difference) String() string { return d.Stream + ": " + d.Text }

// checksum covers a sequence of messages.
type checksum struct {
	// form is set for a log. One entry has several stored forms, and a restore need not keep the one in the backup.
	form   *snapshot.Form
	hasher entry.Hasher
	sum    entry.Digest
	count  uint64 // without the messages that cannot be decoded
}

// digest returns zero for a message that is not an entry of its log. The error means that it is not a filler either.
func (c *checksum) digest(m *entry.Entry) (entry.Digest, error) {
	if c.form == nil {
		return c.hasher.Entry(m), nil
	}
	e, is, err := c.form.Entry(m)
	if !is || err != nil {
		return entry.Digest{}, err
	}
	return c.hasher.Entry(&e), nil
}

// subject returns the subject of a log's entry, whatever its stored form. It is empty for any other message.
func (c *checksum) subject(m *entry.Entry) string {
	e, is, err := c.form.Entry(m)
	if !is || err != nil {
		return ""
	}
	return string(e.Subject)
}

func (c *checksum) add(m *entry.Entry) {
	digest, err := c.digest(m)
	if err == nil {
		c.count++
	}
	if digest != (entry.Digest{}) {
		c.sum = entry.Combine([]entry.Digest{c.sum, digest})
	}
}

// compare reads every broker's copy of a stream and compares it with the backup.
func (c Config) compare(ctx context.Context, brokers []*broker.Broker, s *stream) (found []Difference, err error) {
	add := func(unexpected bool, texts ...string) {
		for _, text := range texts {
			if d := (Difference{s.String(), text, unexpected}); !slices.Contains(found, d) {
				found = append(found, d)
			}
		}
	}
	copies := 0
	for _, b := range brokers {
		got, err := b.Archives().Stream(ctx, s.Team, s.Name)
		if errors.Is(err, snapshot.ErrNoStream) {
			continue
		}
		if err != nil {
			return nil, err
		}
		copies++
		expected, unexpected, err := snapshot.CompareSettings(s.Stream.Stream, got)
		if err != nil {
			return nil, err
		}
		add(false, expected...)
		add(true, unexpected...)
		if got.Last < s.Last {
			add(true, fmt.Sprintf("it ends at sequence %d instead of %d", got.Last, s.Last))
			continue
		}
		if expected, unexpected, err = c.compareMessages(ctx, b.Archives(), s); err != nil {
			return nil, err
		}
		add(false, expected...)
		add(true, unexpected...)
	}
	if copies == 0 {
		add(true, "it is missing")
	}
	return found, nil
}

// compareMessages reads the backup again only if the checksums differ.
func (c Config) compareMessages(ctx context.Context, restored *snapshot.Archives, s *stream) (expected, unexpected []string, err error) {
	got := checksum{form: s.written.form}
	err = restored.Messages(ctx, s.Team, s.Name, s.Range(), func(m *entry.Entry) error {
		got.add(m)
		return nil
	})
	if err != nil || got.sum == s.written.sum {
		return nil, nil, err
	}
	next, stop := iter.Pull2(c.messages(ctx, s))
	defer stop()
	diff := newMessageDiff(s, next)
	err = restored.Messages(ctx, s.Team, s.Name, s.Range(), diff.add)
	if err == nil {
		err = diff.skipTo(s.Last + 1)
	}
	if s.Role == "" { // more may have expired during the restore
		s.expired = max(s.expired, diff.expired)
	}
	expected, unexpected = diff.report()
	return expected, unexpected, err
}
