package logstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/zeebo/xxh3"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
)

// An import stores a stream in a part. The order matters:
//
//  1. Create the part, and record the Version of the import in it. A part with another version is removed first.
//  2. Append the entries, holes and damage. After a crash, the next import passes over those that the part has.
//  3. Read the entries back, and compare their digest with that of the source.
//  4. Store the cursors, and then the definition. Only now is the part a log, which readers and producers can find.

// These keys of a part's metadata have the Version of its import, from step 1 and from step 4.
const (
	importingKey = "importing"
	importedKey  = "imported"
)

// ErrImportDiffers means that a part did not have the entries that were written to it. It has been removed.
var ErrImportDiffers = errors.New("the stored entries differ from their source")

// Image describes a stream to import.
type Image struct {
	// Config has the name and the role of the stream. That of a log or view becomes its definition.
	Config  server.StreamConfig
	Created time.Time
	// Offsets is the extent. Those without a message become holes, unless they are Damaged.
	Offsets geo.Range
	Damaged geo.Ranges
	// Unclean means that the log may have acknowledged later offsets.
	Unclean bool
	// Cursors is a result of cursors.Stored.Encode.
	Cursors []byte
	// Version is not empty, and differs between any two imports of a stream that have different results.
	Version string
}

// Messages yields the messages of a stream in ascending order. Each is valid until the next one.
type Messages = iter.Seq2[*entry.Entry, error]

// Import stores a stream, or completes an earlier import of the same Version. Import a log before its seals. A single copy is
// stored at this broker, unless its definition names another one. A message that cannot be decoded becomes damage.
func (s *Store) Import(ctx context.Context, image Image, messages Messages) error {
	form, err := FormOf(&image.Config)
	if err != nil {
		return err
	}
	image.Config.Metadata = maps.Clone(image.Config.Metadata)
	maps.DeleteFunc(image.Config.Metadata, func(key, _ string) bool { return strings.HasPrefix(key, "_nats.") })
	if image.Config.Metadata[logdef.DoubtKey] != "" { // the engine has its own mark for that
		delete(image.Config.Metadata, logdef.DoubtKey)
		image.Unclean = true
	}
	w := &importer{store: s, id: partOf(image.Config.Name), image: image, form: form, digest: xxh3.New()}
	done, err := w.begin(ctx)
	if err != nil || done {
		return err
	}
	if err := w.copy(ctx, messages); err != nil {
		return err
	}
	if err := w.verify(ctx); err != nil {
		return err
	}
	return w.finish(ctx)
}

// importer is one call of Import.
type importer struct {
	store *Store
	id    geo.CommitLog
	image Image
	form  Form

	// resume is the first offset that no earlier import has stored.
	resume geo.Offset
	batch  entryBatch
	digest *xxh3.Hasher // of all entries, including those before resume

	// appending, if not nil, receives the result of the append of sent, which owns the fields below until then.
	appending chan error
	sent      entryBatch
	// next is the part's next offset, without batch.
	next geo.Offset
}

// begin takes step 1, and reports whether the import is complete.
func (w *importer) begin(ctx context.Context) (done bool, _ error) {
	have, err := w.create(ctx)
	if err != nil {
		return false, err
	}
	version := have.Metadata[importingKey]
	complete := have.Metadata[importedKey] != ""
	switch {
	case version == "" && (have.Extent.Last > 0 || isLog(&have.Info)):
		return false, fmt.Errorf("%s exists", w.image.Config.Name)
	case version == "":
	case version != w.image.Version, complete && have.Unclean && !w.image.Unclean: // in the second case its shard has lost writes since
		if err := w.remove(ctx); err != nil {
			return false, err
		}
		return w.begin(ctx)
	case complete:
		return true, nil
	}
	w.next = have.Extent.Last + 1
	first := max(w.image.Offsets.First, 1)
	return false, w.write(ctx, engine.Request{
		Config: new(w.configWithoutIDs()), Metadata: map[string]string{importingKey: w.image.Version}, Created: w.image.Created, Skip: first - 1, Trim: first,
	})
}

// create creates the part unless it exists, and returns its state.
func (w *importer) create(ctx context.Context) (have engine.Result, err error) {
	s := w.store
	err = retry(ctx, func() (err error) {
		switch w.form.role {
		case saved.Seals:
			err = w.createSeals(ctx)
		case saved.Journal:
			err = s.createPart(ctx, w.id, engine.Placement{Copies: engine.Everywhere}, shard.Config{})
		default:
			err = s.createPart(ctx, w.id, s.placementOf(w.id, &w.image.Config), shard.Config{Fenced: true})
		}
		if err == nil {
			have, err = s.read(ctx, engine.Query{Part: w.id})
		}
		return err
	})
	return have, err
}

func (w *importer) createSeals(ctx context.Context) error {
	err := w.store.Seals(partOf(strings.TrimPrefix(w.image.Config.Name, jsapi.SealsPrefix))).create(ctx)
	if errors.Is(err, engine.ErrNoPart) { // the log was removed during the backup
		return w.store.createPart(ctx, w.id, engine.Placement{Copies: engine.Everywhere}, shard.Config{})
	}
	return err
}

func (w *importer) remove(ctx context.Context) error {
	return w.store.RemoveStream(ctx, w.image.Config.Name)
}

// config returns the configuration of the finished part.
func (w *importer) config() shard.Config {
	switch w.form.role {
	case saved.Seals:
		return shard.Config{}
	case saved.Journal:
		return shard.Config{History: 1}
	}
	return w.store.partConfig(w.id, &w.image.Config)
}

// configWithoutIDs returns the configuration under which the part remembers no message IDs, and removes no entries.
func (w *importer) configWithoutIDs() shard.Config {
	return shard.Config{Fenced: true, Raw: w.config().Raw}
}

// copy takes step 2.
func (w *importer) copy(ctx context.Context, messages Messages) error {
	// The IDs of one request expire together, so those outside the window must not share one with later IDs.
	window := w.config().DedupeWindow
	windowStart := time.Now().Add(-window).UnixNano()
	var kept int64
	w.resume = w.next
	defer w.awaitAppend() // one is left only after another error
	for m, err := range messages {
		if err != nil {
			return err
		}
		e, is, invalid := w.form.Decode(m)
		if !is {
			continue
		}
		if err := w.passDamage(ctx, m.Offset); err != nil {
			return err
		}
		if invalid != nil || len(e.Subject) == 0 {
			if err := w.flush(ctx, engine.Request{Skip: m.Offset - 1, Lose: m.Offset}); err != nil {
				return err
			}
			continue
		}
		if window > 0 && e.Time > windowStart {
			if err := w.rememberIDs(ctx, window); err != nil {
				return err
			}
			window = 0
		}
		kept = max(kept, e.Kept) // searches by time need that order
		e.Kept = kept
		if err := w.add(ctx, &e); err != nil {
			return err
		}
	}
	if err := w.passDamage(ctx, w.image.Offsets.Last+1); err != nil {
		return err
	}
	return w.flush(ctx, engine.Request{Skip: w.image.Offsets.Last})
}

func (w *importer) add(ctx context.Context, e *entry.Entry) error {
	hashEntry(w.digest, e)
	if e.Offset < w.resume {
		return nil
	}
	if w.batch.isFullFor(e) {
		if err := w.awaitAppend(); err != nil {
			return err
		}
		w.startAppend(ctx)
	}
	w.batch.add(e)
	return nil
}

// startAppend appends the batch in the background, so that the next one is read meanwhile.
func (w *importer) startAppend(ctx context.Context) {
	w.sent, w.batch = w.batch, w.sent
	w.batch.reset()
	result := make(chan error, 1)
	w.appending = result
	go func() { result <- w.write(ctx, engine.Request{Append: w.sent.entries}) }()
}

func (w *importer) awaitAppend() error {
	if w.appending == nil {
		return nil
	}
	err := <-w.appending
	w.appending = nil
	return err
}

func (w *importer) rememberIDs(ctx context.Context, window time.Duration) error {
	if err := w.flush(ctx, engine.Request{}); err != nil {
		return err
	}
	cfg := w.configWithoutIDs()
	cfg.DedupeWindow = window
	return w.write(ctx, engine.Request{Config: &cfg})
}

// passDamage stores the damage before an offset.
func (w *importer) passDamage(ctx context.Context, before geo.Offset) error {
	for len(w.image.Damaged) > 0 && w.image.Damaged[0].First < before {
		r := w.image.Damaged[0]
		w.image.Damaged = w.image.Damaged[1:]
		if err := w.flush(ctx, engine.Request{Skip: r.First - 1, Lose: min(r.Last, before-1)}); err != nil {
			return err
		}
	}
	return nil
}

// flush appends the batch, and then skips and loses the offsets of r.
func (w *importer) flush(ctx context.Context, r engine.Request) error {
	if err := w.awaitAppend(); err != nil {
		return err
	}
	r.Append = w.batch.entries
	defer w.batch.reset()
	if len(r.Append) == 0 && max(r.Skip, r.Lose) < w.next {
		return nil
	}
	return w.write(ctx, r)
}

// write executes a request, and repeats what is missing after an election.
func (w *importer) write(ctx context.Context, r engine.Request) error {
	r.Part = w.id
	next := max(w.next, r.Skip+1, r.Lose+1)
	if n := len(r.Append); n > 0 {
		next = max(next, r.Append[n-1].Offset+1)
	}
	repeated := false
	err := retry(ctx, func() error {
		if repeated {
			end, err := w.store.End(ctx, w.id)
			if err != nil {
				return err
			}
			w.next = end + 1
		}
		repeated = true
		r.IfNext = w.next
		for len(r.Append) > 0 && r.Append[0].Offset < w.next {
			r.Append = r.Append[1:]
		}
		err := w.store.do(ctx, r)
		if isConflict(err) { // an earlier attempt was committed late
			return classified{err, jsapi.ErrNotYet}
		}
		return err
	})
	w.next = next
	return err
}

// verify takes step 3.
func (w *importer) verify(ctx context.Context) error {
	stored := xxh3.New()
	for next := geo.Offset(1); next < w.next; {
		var page engine.Result
		err := retry(ctx, func() (err error) {
			page, err = w.store.read(ctx, engine.Query{Part: w.id, From: next, MaxBytes: maxAppendBytes})
			return err
		})
		if err != nil {
			return err
		}
		if len(page.Entries) == 0 {
			break
		}
		for i := range page.Entries {
			hashEntry(stored, &page.Entries[i])
		}
		next = page.Entries[len(page.Entries)-1].Offset + 1
	}
	if stored.Sum128() != w.digest.Sum128() {
		return errors.Join(ErrImportDiffers, w.remove(ctx))
	}
	return nil
}

// hashEntry adds all fields of an entry to a digest.
func hashEntry(digest *xxh3.Hasher, e *entry.Entry) {
	var numbers [48]byte
	for i, n := range [...]int64{int64(e.Offset), e.Time, e.Kept, int64(len(e.Subject)), int64(len(e.Header)), int64(len(e.Body))} {
		binary.LittleEndian.PutUint64(numbers[8*i:], uint64(n))
	}
	for _, field := range [...][]byte{numbers[:], e.Subject, e.Header, e.Body} {
		_, _ = digest.Write(field) // it cannot fail
	}
}

// finish takes step 4.
func (w *importer) finish(ctx context.Context) error {
	// All entries have been verified, so a torn write of an earlier import is no reason for a new epoch.
	r := engine.Request{Epoch: 1, Unclean: w.image.Unclean, IsSnapshot: true}
	if w.image.Cursors != nil {
		r.Cursors = split(w.image.Cursors, true, 0, len(w.image.Cursors))[0]
	}
	if err := w.write(ctx, r); err != nil {
		return err
	}
	r = engine.Request{Config: new(w.config()), Metadata: map[string]string{}}
	if w.form.isLog() {
		if err := retry(ctx, func() error { return w.store.Seals(w.id).create(ctx) }); err != nil {
			return err
		}
		r.Metadata = w.store.define(&shard.Info{ID: w.id}, &w.image.Config).Metadata
	}
	r.Metadata[importedKey] = w.image.Version
	return w.write(ctx, r)
}

// Fill puts the messages of another copy of a stream at those offsets of its part that have no readable entry.
func (s *Store) Fill(ctx context.Context, cfg *server.StreamConfig, messages Messages) error {
	form, err := FormOf(cfg)
	if err != nil {
		return err
	}
	var batch entryBatch
	flush := func() error {
		defer batch.reset()
		return retry(ctx, func() error { return s.do(ctx, engine.Request{Part: partOf(cfg.Name), Restore: batch.entries}) })
	}
	for m, err := range messages {
		if err != nil {
			return err
		}
		e, is, invalid := form.Decode(m)
		if !is || invalid != nil {
			continue
		}
		if batch.isFullFor(&e) {
			if err := flush(); err != nil {
				return err
			}
		}
		batch.add(&e)
	}
	return flush()
}

// Streams lists the logs, views, seals and journals of the region by the names of their streams.
func (s *Store) Streams() []string {
	if e := s.engine.Load(); e != nil {
		return streamsOf(e.AllParts())
	}
	return nil
}

// RemoveStream removes the part that has a stream's messages, if it exists.
func (s *Store) RemoveStream(ctx context.Context, stream string) error {
	return retry(ctx, func() error {
		return s.call(ctx, func(ctx context.Context, e *engine.Engine) error { return e.Remove(ctx, partOf(stream)) })
	})
}

// retry repeats an attempt while its error is temporary, for at most jsapi.StartTimeout.
func retry(ctx context.Context, attempt func() error) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	return jsapi.Retry(ctx, attempt)
}

// entryBatch has copies of the entries for one request.
type entryBatch struct {
	entries []entry.Entry
	bytes   []byte
	size    int
}

func (b *entryBatch) isFullFor(e *entry.Entry) bool {
	return b.size > 0 && b.size+e.Size() > maxAppendBytes
}

func (b *entryBatch) add(e *entry.Entry) {
	copied := *e
	copied.Subject = b.keep(e.Subject)
	copied.Header = b.keep(e.Header)
	copied.Body = b.keep(e.Body)
	b.entries = append(b.entries, copied)
	b.size += e.Size()
}

func (b *entryBatch) keep(field []byte) []byte {
	if len(field) == 0 { // a nil header differs from an empty one
		return field
	}
	b.bytes = append(b.bytes, field...)
	return b.bytes[len(b.bytes)-len(field):]
}

func (b *entryBatch) reset() { *b = entryBatch{entries: b.entries[:0], bytes: b.bytes[:0]} }
