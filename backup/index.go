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
	"slices"
	"strings"
	"time"

	"geomq/backup/store"
	"geomq/geo"
	"geomq/geo/saved"
)

var (
	// ErrNone goes to who asks for a backup that isn't there.
	ErrNone = errors.New("no such backup")
	// ErrDamaged says that what is kept is not what was written. Older backups may be whole: check them.
	ErrDamaged = errors.New("the backup is damaged")
)

const (
	indexes = "backups/"
	data    = "data/"
	running = "running/"
	// damaged names objects that Check found to be: no later backup uses them.
	damaged  = "damaged/"
	format   = 1
	idLayout = "20060102T150405Z"
)

// Index is all about one backup.
type Index struct {
	Format int       `json:"format"`
	ID     string    `json:"id"`
	Began  time.Time `json:"began"`
	Ended  time.Time `json:"ended"`
	// Region has no Streams here.
	Region  saved.Region `json:"region"`
	Streams []Stream     `json:"streams"`
	// Written counts the bytes of messages that were read for this backup, and are in none before.
	Written uint64 `json:"written"`
}

// Stream is one with its messages.
type Stream struct {
	saved.Stream
	Segments []Segment `json:"segments,omitempty"`
}

// Segment is an object with messages of one stream.
type Segment struct {
	Object string `json:"object"`
	// First and Last are the stretch that it covers; not every number has to have a message.
	First geo.Offset `json:"first"`
	Last  geo.Offset `json:"last"`
	// Messages and Bytes are how many it holds.
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	// Size is the object's, Sum its SHA-256.
	Size int64  `json:"size"`
	Sum  string `json:"sum"`
	// Tail is the number of its last message, TailSum that one's digest.
	Tail    geo.Offset `json:"tail,omitempty"`
	TailSum string     `json:"tail_sum,omitempty"`
}

func (s *Segment) covers() geo.Range { return geo.Range{First: s.First, Last: s.Last} }

// Totals are what a backup holds: messages of logs and of others, and how many bytes they have.
func (x *Index) Totals() (messages, bytes uint64) {
	for i := range x.Streams {
		messages += x.Streams[i].Messages
		bytes += x.Streams[i].Bytes
	}
	return messages, bytes
}

// Size is what all objects of a backup take in the store; others may share them.
func (x *Index) Size() (size int64) {
	for i := range x.Streams {
		for _, segment := range x.Streams[i].Segments {
			size += segment.Size
		}
	}
	return size
}

// newID sorts by time.
func newID(now time.Time, region geo.Region) string {
	nonce := make([]byte, 3)
	rand.Read(nonce) // never fails
	return now.UTC().Format(idLayout) + "-" + string(region) + "-" + hex.EncodeToString(nonce)
}

// begun is when a backup began, by its id.
func begun(id string) time.Time {
	text, _, _ := strings.Cut(id, "-")
	at, _ := time.Parse(idLayout, text) // what is no id is very old
	return at
}

// regionOf is the region of a backup, by its id.
func regionOf(id string) geo.Region {
	_, rest, _ := strings.Cut(id, "-")
	return geo.Region(rest[:max(strings.LastIndex(rest, "-"), 0)])
}

// List reads the indexes of all backups, the oldest first. One that can't be read is in the error, and the
// others are returned.
func List(ctx context.Context, from store.Store) (all []*Index, err error) {
	for object, failed := range from.List(ctx, indexes) {
		if failed != nil {
			return all, errors.Join(err, failed)
		}
		index, failed := Open(ctx, from, strings.TrimPrefix(object.Name, indexes))
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		all = append(all, index)
	}
	slices.SortStableFunc(all, func(a, b *Index) int { return cmp.Or(a.Began.Compare(b.Began), strings.Compare(a.ID, b.ID)) })
	return all, err
}

// Open reads the index of one backup. The error wraps ErrNone where there is none.
func Open(ctx context.Context, from store.Store, id string) (*Index, error) {
	var x Index
	err := load(ctx, from, indexes+id, &x)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %s", ErrNone, id)
	case err != nil:
		return nil, fmt.Errorf("backup %s: %w", id, err)
	case x.Format != format || x.ID != id:
		return nil, fmt.Errorf("backup %s: it has format %d, and this geomq reads %d: use the version that made it (%s)", id, x.Format, format, x.Region.Version)
	}
	return &x, nil
}

// Newest is the last backup of a region, of any where that is empty. The error wraps ErrNone, or says why the last
// one can't be read: who is content with an older one names it.
func Newest(ctx context.Context, from store.Store, region geo.Region) (*Index, error) {
	all, err := List(ctx, from)
	for _, x := range slices.Backward(all) {
		if region != "" && x.Region.Region != region {
			continue
		}
		if err != nil {
			return newestBehind(ctx, from, region, x)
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

// newestBehind is x, unless the name of another backup says that it is later.
func newestBehind(ctx context.Context, from store.Store, region geo.Region, x *Index) (*Index, error) {
	last := x.ID
	for object, err := range from.List(ctx, indexes) {
		if err != nil {
			return nil, err
		}
		id := strings.TrimPrefix(object.Name, indexes)
		if begun(id).After(begun(last)) && (region == "" || regionOf(id) == region) {
			last = id
		}
	}
	if last == x.ID {
		return x, nil
	}
	return Open(ctx, from, last)
}

func load(ctx context.Context, from store.Store, name string, value any) error {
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

func keep(ctx context.Context, in store.Store, name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return in.Put(ctx, name, strings.NewReader(string(text)), int64(len(text)))
}
