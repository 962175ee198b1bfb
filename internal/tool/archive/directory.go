package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/broker/log/logstore"
	"geomq/broker/log/part"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/upgrade"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
)

const clusterWarning = "this is one broker of a cluster, so the others may have further queues and newer messages"

// OpenDirectory opens the data directory of a stopped node. If a node runs there, the error wraps datadir.ErrDataInUse.
func OpenDirectory(data string) (*Source, error) {
	if _, err := os.ReadDir(data); err != nil {
		return nil, err
	}
	lock, err := datadir.Share(data)
	switch {
	case errors.Is(err, fs.ErrNotExist): // a running node has that file
		lock = io.NopCloser(nil)
	case err != nil:
		return nil, err
	}
	s := &Source{name: data}
	if upgrade.InEngine(data) {
		err = s.openEngine(data, lock)
	} else {
		err = s.openOld(data, lock)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read %s: %w", data, err), lock.Close())
	}
	return s, nil
}

func (s *Source) openEngine(data string, lock io.Closer) error {
	stopped, err := logstore.OpenStopped(data)
	if err != nil {
		return err
	}
	s.storage = &engineStorage{stopped: stopped, lock: lock}
	s.damage = stopped.Damage
	if stopped.Clustered {
		s.Warnings = append(s.Warnings, clusterWarning)
	}
	for _, name := range stopped.Torn {
		s.Warnings = append(s.Warnings, fmt.Sprintf("the WAL in %s ends with an incomplete write, so its last messages are missing", filepath.Join(logstore.Dir(data), name)))
	}
	for _, name := range stopped.Aside {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%s was set aside by the node, and is not read", filepath.Join(logstore.Dir(data), name)))
	}
	return nil
}

func (s *Source) openOld(data string, lock io.Closer) error {
	names, err := upgrade.OldStreams(data)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return fmt.Errorf("%w; name the directory that is in the option data of the node's configuration", ErrNoData)
	}
	s.storage = &oldStorage{source: s, data: data, names: names, lock: lock}
	if len(datadir.Groups(data)) > 0 {
		s.Warnings = append(s.Warnings, clusterWarning, "if the broker was killed, its newest messages may be only in JetStream's Raft logs, which are not read")
	}
	return nil
}

// streamOf returns the description of a stream in a directory. config is its JetStream configuration.
func streamOf(name string, config any, metadata map[string]string, offsets geo.Range) (*stream, error) {
	text, err := json.Marshal(config)
	role := saved.Role(metadata[jsapi.MetaRole])
	return &stream{Stream: saved.Stream{Name: name, Role: role, Config: text, First: offsets.First, Last: offsets.Last}}, err
}

// engineStorage is a directory of this release.
type engineStorage struct {
	stopped *logstore.Stopped
	lock    io.Closer
}

func (e *engineStorage) streams() []string { return e.stopped.Streams() }
func (e *engineStorage) close() error      { return errors.Join(e.stopped.Close(), e.lock.Close()) }

func (e *engineStorage) open(_ context.Context, name string) (*stream, error) {
	d, uncommitted, err := e.stopped.Describe(name)
	if err != nil {
		return nil, err
	}
	opened, err := streamOf(name, d.Config, d.Config.Metadata, d.Extent.Range)
	opened.uncommitted = uncommitted
	opened.read = func(ctx context.Context, r geo.Range) logstore.Messages {
		return func(yield func(*entry.Entry, error) bool) {
			for m, err := range e.stopped.Entries(ctx, name, r) {
				if hole, isDamage := errors.AsType[*part.HoleError](err); isDamage {
					err = damageAt(hole.Offsets, nil)
				}
				if !yield(m, err) {
					return
				}
			}
		}
	}
	return opened, err
}

// oldStorage is a directory of a release up to 0.5.0.
type oldStorage struct {
	source *Source
	data   string
	names  []string
	lock   io.Closer
}

func (o *oldStorage) streams() []string { return o.names }
func (o *oldStorage) close() error      { return o.lock.Close() }

func (o *oldStorage) open(ctx context.Context, name string) (*stream, error) {
	meta, files, err := upgrade.ScanOld(ctx, o.data, name)
	if err != nil {
		return nil, err
	}
	if files.CorruptTail || files.End > files.Offsets.Last {
		o.source.damage = append(o.source.damage, fmt.Errorf("%s has lost its entries after offset %d", name, files.Offsets.Last))
	}
	opened, err := streamOf(name, meta.Config, meta.Config.Metadata, files.Offsets)
	opened.read = func(ctx context.Context, r geo.Range) logstore.Messages {
		return decoded(opened.Stream, withDamage(files.ReadOffsets(ctx, geo.Ranges(nil).Add(r)), files.Damaged.Intersect(r)))
	}
	return opened, err
}

// withDamage yields messages, and between them a *DamageError for each range of damaged.
func withDamage(messages logstore.Messages, damaged geo.Ranges) logstore.Messages {
	return func(yield func(*entry.Entry, error) bool) {
		for m, err := range messages {
			for ; err == nil && len(damaged) > 0 && damaged[0].First < m.Offset; damaged = damaged[1:] {
				if !yield(nil, damageAt(damaged[0], nil)) {
					return
				}
			}
			if !yield(m, err) || err != nil {
				return
			}
		}
		if len(damaged) > 0 {
			yield(nil, &DamageError{Offsets: damaged})
		}
	}
}
