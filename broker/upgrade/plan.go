package upgrade

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/zeebo/xxh3"

	"geomq/broker/consume/cursors"
	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/broker/upgrade/filestore"
	"geomq/broker/upgrade/patches"
	"geomq/geo"
)

// plan says from which copies the streams of a region are imported. Every broker derives the same plan from the inventories.
type plan struct {
	// copies has the usable copies of each stream, the best one first.
	copies  map[string][]*streamCopy
	cursors map[string][][]byte // by log
	// mayBeTruncated is set if the replicated streams may have acknowledged entries that are only in their Raft logs.
	mayBeTruncated bool
}

func newPlan(inventories map[string]*inventory, mayBeTruncated bool) (*plan, error) {
	p := &plan{copies: map[string][]*streamCopy{}, cursors: map[string][][]byte{}, mayBeTruncated: mayBeTruncated}
	for _, v := range inventories {
		for _, c := range v.copies {
			p.copies[c.Name] = append(p.copies[c.Name], c)
		}
	}
	for _, name := range p.names() {
		copies := p.copies[name]
		slices.SortFunc(copies, compareCopies)
		current := slices.MinFunc(copies, compareIdentities)
		if current.Problem != "" {
			return nil, errors.New(current.Problem)
		}
		// A broker that was down may have an earlier stream of that name.
		p.copies[name] = slices.DeleteFunc(copies, func(c *streamCopy) bool { return !c.Created.Equal(current.Created) })
	}
	p.chooseCursors(inventories)
	return p, nil
}

// chooseCursors takes the newest state of each log's cursors that any copy can replay. Damage yields an earlier state or none, so it
// consults the copies up to the best intact one.
func (p *plan) chooseCursors(inventories map[string]*inventory) {
	newest := map[string]geo.Offset{}
	for _, from := range p.copies[jsapi.CursorsStream] {
		for _, c := range inventories[from.Broker].cursors {
			if c.Last > newest[c.Log] {
				newest[c.Log] = c.Last
				p.cursors[c.Log] = c.Batches
			}
		}
		if !from.isDamaged() {
			return
		}
	}
}

func (p *plan) names() []string { return slices.Sorted(maps.Keys(p.copies)) }

// compareIdentities puts the copy first whose creation time identifies the stream. A flipped bit can make that time later.
func compareIdentities(a, b *streamCopy) int {
	return cmp.Or(cmp.Compare(a.Problem, b.Problem), compareBools(b.Verified, a.Verified), b.Created.Compare(a.Created))
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// compareCopies orders the copies of a stream from the best to the worst. If one has fewer messages, it may have deleted them or lost
// them. The other one is preferred, because a deletion is also recorded in a journal.
func compareCopies(a, b *streamCopy) int {
	return cmp.Or(
		cmp.Compare(a.Problem, b.Problem), cmp.Compare(b.Offsets.Last, a.Offsets.Last), cmp.Compare(b.Messages, a.Messages),
		cmp.Compare(a.tiebreak(), b.tiebreak()), cmp.Compare(a.Broker, b.Broker),
	)
}

// tiebreak spreads the imports of equal copies over the brokers.
func (c *streamCopy) tiebreak() uint64 { return xxh3.HashString(c.Name + "/" + c.Broker) }

func isLog(stream string) bool {
	_, err := geo.ParseLogOrView(stream)
	return err == nil
}

// isJournal reports whether a stream is a journal that is imported as it is.
func isJournal(stream string) bool {
	return !isLog(stream) && stream != jsapi.CursorsStream && stream != patches.Stream && !strings.HasPrefix(stream, jsapi.SharedSeals)
}

// has reports whether the engine is to have a stream.
func (p *plan) has(stream string) bool {
	log := strings.TrimPrefix(stream, jsapi.SealsPrefix)
	return len(p.copies[log]) > 0 && (isLog(log) || isJournal(stream))
}

// sealsOf returns the copy that has a log's seals, or nil. A dedicated stream is authoritative while it exists.
func (p *plan) sealsOf(log string) *streamCopy {
	for _, name := range []string{jsapi.SealsPrefix + log, jsapi.SharedSeals} {
		if copies := p.copies[name]; len(copies) > 0 {
			return copies[0]
		}
	}
	return nil
}

// journalImage returns the image of a journal.
func (p *plan) journalImage(name string) logstore.Image {
	best := p.copies[name][0]
	image := logstore.Image{Config: logstore.AuxiliaryConfig(name), Created: best.Created, Offsets: best.Offsets, Damaged: best.Damaged}
	if p.isTruncated(name) || p.mayBeTruncated { // the node must report it, and not reuse the sequences
		lost := geo.Range{First: best.Offsets.Last + 1, Last: max(best.End, best.Offsets.Last+1)}
		image.Offsets.Last = lost.Last
		image.Damaged = image.Damaged.Add(lost)
	}
	return withVersion(image, best)
}

// isTruncated reports whether the newest messages of a stream are known to be missing from all copies.
func (p *plan) isTruncated(name string) bool {
	copies := p.copies[name]
	last := copies[0].Offsets.Last
	endsEarly := slices.ContainsFunc(copies, func(c *streamCopy) bool { return c.End > last })
	endsIntact := slices.ContainsFunc(copies, func(c *streamCopy) bool { return c.Offsets.Last == last && !c.CorruptTail })
	return endsEarly || !endsIntact
}

// logImage returns the image of a log or view. The error says which of its consumers are left out.
func (p *plan) logImage(name string, unclean bool) (logstore.Image, error) {
	copies := p.copies[name]
	best := copies[0]
	// The copies are in the order of their entries, and a later change of the metadata need not add one.
	newest := slices.MaxFunc(copies, func(a, b *streamCopy) int {
		return cmp.Or(compareBools(a.Verified, b.Verified), cmp.Compare(a.Offsets.Last, b.Offsets.Last), a.Modified.Compare(b.Modified))
	})
	image := logstore.Image{Config: newest.Config, Created: best.Created, Offsets: best.Offsets, Unclean: unclean}
	image.Damaged = geo.Minus(best.Damaged, explained(&newest.Config))
	if role, _ := logdef.RoleOf(&image.Config); role == logdef.Origin {
		image.Unclean = unclean || p.isTruncated(name) || (p.mayBeTruncated && image.Config.Replicas > 1)
	}
	stored, err := cursors.DecodeStored(best.Created, p.cursors[name])
	for _, c := range consumersOf(copies) {
		if cursors.MustStore(c.Config) {
			err = errors.Join(err, stored.Import(c.Created, server.SnapshotConsumerState{ConsumerConfig: c.Config, ConsumerState: c.State}))
		}
	}
	image.Cursors = stored.Encode(best.Created)
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return withVersion(image, best), err
}

// explained returns the offsets for whose absence a log's metadata has a reason. Invalid metadata explains nothing.
func explained(cfg *server.StreamConfig) geo.Ranges {
	epochs, _ := geo.ParseEpochs(cfg.Metadata[logdef.EpochsKey])
	accepted, _ := logdef.ParseRanges(cfg.Metadata[logdef.GapsKey])
	return geo.Reasons{Epochs: epochs, Accepted: accepted}.Explained()
}

// consumersOf returns the most advanced copy of each JetStream consumer of a stream.
func consumersOf(copies []*streamCopy) map[string]filestore.Consumer {
	best := map[string]filestore.Consumer{}
	for _, c := range copies {
		for _, next := range c.Consumers {
			if known, isKnown := best[next.Config.Name]; !isKnown || compareConsumers(next, known) > 0 {
				best[next.Config.Name] = next
			}
		}
	}
	return best
}

func compareConsumers(a, b filestore.Consumer) int {
	return cmp.Or(
		compareBools(a.Verified, b.Verified), a.Created.Compare(b.Created), cmp.Compare(cursors.MarksOf(a.Config).Turn, cursors.MarksOf(b.Config).Turn),
		cmp.Compare(a.State.Delivered.Consumer, b.State.Delivered.Consumer), cmp.Compare(len(b.State.Pending), len(a.State.Pending)),
	)
}

// withVersion gives an image a version that changes if the earlier release has changed the stream between two attempts.
func withVersion(image logstore.Image, source *streamCopy) logstore.Image {
	text, _ := json.Marshal([]any{image, source.Broker, source.Offsets, source.Messages}) // it is plain data
	sum := sha256.Sum256(text)
	image.Version = hex.EncodeToString(sum[:16])
	return image
}
