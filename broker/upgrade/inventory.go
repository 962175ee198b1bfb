package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"

	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/vfs"
	"geomq/broker/upgrade/filestore"
	"geomq/geo"
)

// cursorsPrefix, followed by the name of a log, is the subject of its records in jsapi.CursorsStream.
const cursorsPrefix = "geomq.j."

// streamCopy describes a broker's copy of an old stream.
type streamCopy struct {
	Name, Broker string
	// Problem says why the copy cannot be used, and what to do.
	Problem string `json:",omitzero"`
	filestore.Meta
	filestore.Contents
	Consumers []filestore.Consumer `json:",omitzero"`
}

func (c *streamCopy) isDamaged() bool { return c.Corrupt || len(c.Damaged) > 0 || c.Problem != "" }

// logCursors has the snapshot and the later batches of a log in a broker's copy of jsapi.CursorsStream.
type logCursors struct {
	Log     string
	Batches [][]byte
	// Last is the offset of the record that ends the last batch, or 0.
	Last geo.Offset
}

// inventory describes the old streams of one broker.
type inventory struct {
	copies  []*streamCopy
	cursors []*logCursors
	files   map[string]*filestore.Files // by stream; only for this broker
	adding  sync.Mutex                  // guards copies and files during takeInventory
}

// takeInventory reads all old streams of the broker.
func takeInventory(ctx context.Context, cfg *Config) (*inventory, error) {
	old, err := oldStreams(cfg.Data)
	if err != nil {
		return nil, err
	}
	meter := newMeter(cfg.Log, "checking the files of the earlier release", OldBytes(cfg.Data))
	own := &inventory{files: map[string]*filestore.Files{}}
	err = forEach(ctx, old, func(ctx context.Context, dir datadir.Store) error {
		if err := own.add(ctx, cfg, dir, meter); err != nil {
			return fmt.Errorf("read stream %s: %w", dir.Name(), err)
		}
		return nil
	})
	return own, err
}

func (v *inventory) add(ctx context.Context, cfg *Config, dir datadir.Store, meter *meter) error {
	c := &streamCopy{Name: dir.Name(), Broker: cfg.Broker}
	id, notLog := geo.ParseLogOrView(c.Name)
	files, err := filestore.Scan(ctx, string(dir), notLog != nil || id.Compacted(), meter.add)
	if err != nil {
		return err
	}
	c.Contents = files.Contents
	c.Meta, err = filestore.ReadMeta(string(dir), spareOf(cfg.Data, c.Name))
	switch {
	case errors.Is(err, filestore.ErrCorrupt) && c.Messages == 0: // it was being created or removed
		return nil
	case errors.Is(err, filestore.ErrCorrupt) && notLog != nil: // nothing in it matters
		c.Config = logstore.AuxiliaryConfig(c.Name)
	case errors.Is(err, filestore.ErrCorrupt): // it has the epochs
		c.Config = logstore.AuxiliaryConfig(c.Name) // an empty one cannot be encoded
		c.Problem = fmt.Sprintf("%v on %s; restore that file from a backup, or move %s away to have the log fetched from the other regions", err, cfg.Broker, dir)
	case err != nil:
		return err
	}
	if _, err := logstore.FormOf(&c.Config); c.Problem == "" && notLog == nil && err != nil {
		c.Problem = fmt.Sprintf("%v on %s; move %s away", err, cfg.Broker, dir)
	}
	if len(c.Damaged) > 0 || c.CorruptTail {
		cfg.Log.Error("a stream of the earlier release is damaged; its intact entries are converted, and the others remain to be repaired",
			"stream", c.Name, "offsets", c.Damaged.Brief(), "corrupt_tail", c.CorruptTail)
	}
	v.adding.Lock()
	v.copies = append(v.copies, c)
	v.files[c.Name] = files
	v.adding.Unlock()
	if c.Name == jsapi.CursorsStream {
		return v.readCursors(ctx, files)
	}
	return c.readConsumers(cfg, dir)
}

func (c *streamCopy) readConsumers(cfg *Config, dir datadir.Store) (err error) {
	var lost []string
	c.Consumers, lost, err = filestore.ReadConsumers(string(dir))
	for _, consumer := range c.Consumers {
		if consumer.Reset {
			lost = append(lost, consumer.Config.Name)
		}
	}
	if len(lost) > 0 {
		cfg.Log.Error("the files of some consumers are corrupt; unless another broker has them, groups continue at their last known positions, "+
			"and other consumers begin again or must be created again", "log", c.Name, "consumers", lost)
	}
	return err
}

func (v *inventory) readCursors(ctx context.Context, files *filestore.Files) error {
	replays := map[string]*cursorReplay{}
	for m, err := range files.Read(ctx) {
		if err != nil {
			return err
		}
		log := strings.TrimPrefix(string(m.Subject), cursorsPrefix)
		if replays[log] == nil {
			replays[log] = new(cursorReplay)
		}
		replays[log].add(m.Offset, m.Body)
	}
	for log, r := range replays {
		v.cursors = append(v.cursors, &logCursors{Log: log, Batches: r.batches, Last: r.last})
	}
	return nil
}

// reserveBytes is the space that a shard needs apart from its logs: for its WAL, its ballast, and the minimum that it keeps free.
const reserveBytes = 512 << 20

// checkSpace fails unless the engine has room for as much as the broker's old streams have.
func (v *inventory) checkSpace(cfg *Config) error {
	needed := int64(reserveBytes * max(cfg.Brokers, 1))
	for _, c := range v.copies {
		id, notLog := geo.ParseLogOrView(c.Name)
		if notLog == nil && cfg.Compressed != nil && !cfg.Compressed(id) {
			needed += c.Bytes
		} else {
			needed += c.Compressed
		}
	}
	walkFiles(logstore.Dir(cfg.Data), func(_ string, info fs.FileInfo) { needed -= info.Size() }) // an earlier attempt has written that
	free, err := cfg.freeSpace()
	if err != nil || free >= needed { // if it is unknown, the writes will show
		return nil
	}
	return fmt.Errorf("%w: about %d MiB are needed in %s until the old files are removed, and %d MiB are free; "+
		"enlarge the disk, or run the earlier release with a lower retention", ErrNoSpace, needed>>20, cfg.Data, free>>20)
}

func (c *Config) freeSpace() (int64, error) {
	if c.Free != nil {
		return c.Free()
	}
	return vfs.OS(c.Data).Free()
}
