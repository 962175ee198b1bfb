package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/saved"
	"geomq/internal/tool/backup/store"
)

var (
	// ErrNone is returned when the requested backup does not exist.
	ErrNone = errors.New("no such backup")
	// ErrDamaged means that a stored object is corrupt or missing. Older backups may still be intact.
	ErrDamaged = errors.New("the backup is damaged")
)

const (
	indexes = "backups/"
	data    = "data/"
	running = "running/"
	// damaged is the prefix of markers for objects that Check found corrupt. Later backups do not reuse them.
	damaged = "damaged/"
	// begunMarker exists under running and a backup's ID until the backup has ended.
	begunMarker = "begun"
	format      = 1
	idLayout    = "20060102T150405Z"
)

// Index describes one backup.
type Index struct {
	Format int       `json:"format"`
	ID     string    `json:"id"`
	Began  time.Time `json:"began"`
	Ended  time.Time `json:"ended"`
	// Region describes the region. Its Streams field is empty.
	Region  saved.Region `json:"region"`
	Streams []Stream     `json:"streams"`
	// Written is the number of message bytes that this backup added to the store.
	Written uint64 `json:"written"`
	// Erasures lists the changes since the backup was made, oldest first.
	Erasures []Erasure `json:"erasures,omitempty"`
}

// Stream is a backed-up stream and its segments.
type Stream struct {
	saved.Stream
	Segments []Segment `json:"segments,omitempty"`
}

// Segment is an object that holds a range of one stream's messages.
type Segment struct {
	Object string `json:"object"`
	// First and Last bound the range covered, which may have gaps.
	First geo.Offset `json:"first"`
	Last  geo.Offset `json:"last"`
	// Messages and Bytes count the messages that it holds.
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	// Size and Sum are the object's size and SHA-256.
	Size int64  `json:"size"`
	Sum  string `json:"sum"`
	// Tail and TailSum are the offset and digest of its last message.
	Tail    geo.Offset `json:"tail,omitempty"`
	TailSum string     `json:"tail_sum,omitempty"`
	// Erased are the offsets whose messages an Eraser has left out of this copy of a segment.
	Erased geo.Ranges `json:"erased,omitempty"`
}

func (s *Segment) covers() geo.Range { return geo.Range{First: s.First, Last: s.Last} }

// Totals returns the number of messages and bytes in all streams of the backup.
func (x *Index) Totals() (messages, bytes uint64) {
	for i := range x.Streams {
		messages += x.Streams[i].Messages
		bytes += x.Streams[i].Bytes
	}
	return messages, bytes
}

// Size returns the total size of the backup's objects, including those shared with other backups.
func (x *Index) Size() (size int64) {
	for _, segment := range x.segments() {
		size += segment.Size
	}
	return size
}

// segments yields all segments of the backup with their streams.
func (x *Index) segments() iter.Seq2[*Stream, Segment] {
	return func(yield func(*Stream, Segment) bool) {
		for i := range x.Streams {
			for _, segment := range x.Streams[i].Segments {
				if !yield(&x.Streams[i], segment) {
					return
				}
			}
		}
	}
}

// find returns the stream with the given role and name, or nil.
func (x *Index) find(role saved.Role, name string) *Stream {
	at := slices.IndexFunc(x.Streams, func(s Stream) bool { return s.Role == role && s.Name == name })
	if at < 0 {
		return nil
	}
	return &x.Streams[at]
}

// newID returns a backup ID that sorts by time.
func newID(now time.Time, region geo.Region) string {
	nonce := make([]byte, 3)
	rand.Read(nonce) // never fails
	return now.UTC().Format(idLayout) + "-" + string(region) + "-" + hex.EncodeToString(nonce)
}

// startTime returns the start time encoded in a backup ID.
func startTime(id string) time.Time {
	text, _, _ := strings.Cut(id, "-")
	at, _ := time.Parse(idLayout, text) // an invalid ID counts as very old
	return at
}

// regionOf returns the region encoded in a backup ID.
func regionOf(id string) geo.Region {
	_, rest, _ := strings.Cut(id, "-")
	return geo.Region(rest[:max(strings.LastIndex(rest, "-"), 0)])
}

// List returns the indexes of all backups, oldest first. If some are unreadable, it returns the others together with an
// error.
func List(ctx context.Context, from store.Store) (all []*Index, err error) {
	for object, failed := range from.List(ctx, indexes) {
		if failed != nil {
			return all, errors.Join(err, failed)
		}
		index, failed := Open(ctx, from, strings.TrimPrefix(object.Name, indexes))
		if errors.Is(failed, ErrNone) {
			continue // pruned since it was listed
		}
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		all = append(all, index)
	}
	slices.SortStableFunc(all, func(a, b *Index) int { return cmp.Or(a.Began.Compare(b.Began), strings.Compare(a.ID, b.ID)) })
	return all, err
}

// Regions returns the sorted names of the regions that have a backup, even an unreadable one. It reads no index.
func Regions(ctx context.Context, from store.Store) ([]geo.Region, error) {
	var regions []geo.Region
	for object, err := range from.List(ctx, indexes) {
		if err != nil {
			return nil, err
		}
		id := strings.TrimPrefix(object.Name, indexes)
		if !startTime(id).IsZero() { // otherwise the object is not a backup
			regions = append(regions, regionOf(id))
		}
	}
	slices.Sort(regions)
	return slices.Compact(regions), nil
}

// Open reads the index of one backup. The error wraps ErrNone if the backup does not exist.
func Open(ctx context.Context, from store.Store, id string) (*Index, error) {
	var x Index
	err := getJSON(ctx, from, indexes+id, &x)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %s", ErrNone, id)
	case err != nil:
		return nil, fmt.Errorf("backup %s: %w", id, err)
	case x.Format != format || x.ID != id:
		return nil, fmt.Errorf("backup %s has format %d, but this geomq reads format %d: use the version that created it (%s)", id, x.Format, format, x.Region.Version)
	}
	return &x, nil
}

// Newest returns the latest backup of a region, or of any region if region is empty. The error wraps ErrNone if there
// is none. If the latest index is unreadable, Newest fails rather than fall back to an older backup.
func Newest(ctx context.Context, from store.Store, region geo.Region) (*Index, error) {
	all, err := List(ctx, from)
	for _, x := range slices.Backward(all) {
		if region != "" && x.Region.Region != region {
			continue
		}
		if err != nil {
			return newestByID(ctx, from, region, x)
		}
		return x, nil
	}
	if err != nil {
		return nil, err
	}
	if region != "" {
		return nil, fmt.Errorf("%w of region %s at this address", ErrNone, region)
	}
	return nil, fmt.Errorf("%w at this address", ErrNone)
}

// Find opens the store at an address, and in it the backup with an ID. If id is empty, it opens the Newest of region. The caller
// must discard the store.
func Find(ctx context.Context, address string, region geo.Region, id string) (store.Store, *Index, error) {
	from, err := store.Open(ctx, address)
	if err != nil {
		return nil, nil, err
	}
	var index *Index
	if id != "" {
		index, err = Open(ctx, from, id)
	} else {
		index, err = Newest(ctx, from, region)
	}
	if err != nil {
		store.Discard(from)
		return nil, nil, fmt.Errorf("%s: %w; see geomq backup ls", address, err)
	}
	return from, index, nil
}

// newestByID returns x, or opens the latest backup whose ID shows that it started after x.
func newestByID(ctx context.Context, from store.Store, region geo.Region, x *Index) (*Index, error) {
	last := x.ID
	for object, err := range from.List(ctx, indexes) {
		if err != nil {
			return nil, err
		}
		id := strings.TrimPrefix(object.Name, indexes)
		if startTime(id).After(startTime(last)) && (region == "" || regionOf(id) == region) {
			last = id
		}
	}
	if last == x.ID {
		return x, nil
	}
	return Open(ctx, from, last)
}

func getJSON(ctx context.Context, from store.Store, name string, value any) error {
	object, err := from.Get(ctx, name)
	if err != nil {
		return err
	}
	defer object.Close()
	text, err := io.ReadAll(object)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, value); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDamaged, name, err)
	}
	return nil
}

func putJSON(ctx context.Context, in store.Store, name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return in.Put(ctx, name, strings.NewReader(string(text)), int64(len(text)))
}
