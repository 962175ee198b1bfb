package snapshot

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/log/logstore"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/saved"
)

// isPart reports whether a stream is one of those that package logstore stores.
func (a *Archives) isPart(team, name string) bool {
	return team == "" && logstore.IsOwn(name)
}

// noPart converts the error for a part that this broker does not store.
func noPart(name string, err error) error {
	if errors.Is(err, part.ErrNoCopy) || jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return fmt.Errorf("%w: %s", ErrNoStream, name)
	}
	return err
}

// summarizePart returns ErrNoStream for the seals of a log that has none.
func (a *Archives) summarizePart(ctx context.Context, name string) (saved.Stream, error) {
	d, err := a.Store.Describe(ctx, name)
	if err != nil {
		return saved.Stream{}, noPart(name, err)
	}
	s, err := streamOf(&d)
	if s.Role == saved.Seals && s.Messages == 0 {
		return s, fmt.Errorf("%w: %s", ErrNoStream, name)
	}
	return s, err
}

func streamOf(d *logstore.Description) (s saved.Stream, err error) {
	s = saved.Stream{
		Name: d.Config.Name, Role: saved.Role(d.Config.Metadata[jsapi.MetaRole]), Created: d.Created,
		First: d.Extent.First, Last: d.Extent.Last, Messages: d.Extent.Entries, Bytes: d.Extent.Bytes,
	}
	cfg := d.Config
	cfg.Subjects = nil
	cfg.SubjectTransform = nil
	s.Config, err = json.Marshal(cfg)
	return s, err
}

func (a *Archives) describePart(ctx context.Context, name string) (saved.Stream, error) {
	d, err := a.Store.Describe(ctx, name)
	if err != nil {
		return saved.Stream{}, noPart(name, err)
	}
	s, err := streamOf(&d)
	if err != nil {
		return s, err
	}
	gaps, err := a.Store.Gaps(ctx, &d)
	if err != nil {
		return s, noPart(name, err)
	}
	s.First = gaps.First
	s.Gaps = gaps.All
	if len(s.Gaps) > 0 && s.Gaps[0].First == s.First { // a stream begins with a message
		s.LostFront = gaps.Damaged.Intersect(s.Gaps[0])
		s.First = s.Gaps[0].Last + 1
		s.Gaps = s.Gaps[1:]
	}
	s.Messages = s.Range().Len() - s.Gaps.Len()
	consumers, err := a.Cursors(ctx, name)
	if err != nil {
		return s, noPart(name, fmt.Errorf("read the consumers of %s: %w", name, err))
	}
	s.Consumers, err = encodeConsumers(consumers)
	return s, err
}

// restorePart gives the part a new creation time, so that no later backup reuses the messages of this one.
func (a *Archives) restorePart(ctx context.Context, s saved.Stream, cfg server.StreamConfig, messages logstore.Messages) error {
	image := logstore.Image{Config: cfg, Created: time.Now().UTC(), Offsets: s.Range(), Version: rand.Text()}
	if s.Messages == 0 {
		image.Offsets = geo.Range{First: s.Last + 1, Last: s.Last}
	}
	if len(s.LostFront) > 0 { // if it counted as trimmed, the other regions would trim their copies too
		image.Offsets.First = s.LostFront[0].First
		image.Damaged = s.LostFront
	}
	stored := cursors.Stored{}
	for _, text := range s.Consumers {
		c, err := restoredConsumer(text, s.Last)
		if err != nil {
			return err
		}
		if err := stored.Import(image.Created, c); err != nil {
			return err
		}
	}
	image.Cursors = stored.Encode(image.Created)
	return a.Store.Import(ctx, image, messages)
}
