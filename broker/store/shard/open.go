package shard

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"strconv"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/vfs"
	"geomq/broker/store/wal"
	"geomq/geo"
	"geomq/internal/sys"
)

// A directory with the suffix creating or deleting is not a shard, and may be removed. One with asideInfix is for an operator.
const (
	creatingSuffix = ".creating"
	deletingSuffix = ".deleting"
	asideInfix     = ".aside-"
)

// NewID returns a random ID for a member. It is neither 0 nor one of those that Raft reserves.
func NewID() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.LittleEndian.Uint64(b[:])>>12 + 1
}

func (o *Options) walOptions(dir string, id uint64) wal.Options {
	return wal.Options{FS: o.Logs.FS, Dir: path.Join(dir, walDir), ID: id, FileBytes: o.CheckpointBytes}
}

func (o Options) withDefaults() Options {
	o.CheckpointBytes = cmp.Or(o.CheckpointBytes, defaultCheckpointBytes)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return o
}

// create durably creates an empty shard with a new ID. The directory appears only when it is complete, so one without a manifest
// has lost it.
func (o *Options) create() (*manifest, error) {
	m := &manifest{Identity: Identity{ID: NewID()}, WAL: NewID(), NextPart: 1, Creating: true}
	if err := o.createFiles(m); err != nil {
		return nil, err
	}
	m.Creating = false
	return m, nil
}

func (o *Options) createFiles(m *manifest) error {
	fsys := o.Logs.FS
	dir := o.Dir + creatingSuffix
	if err := vfs.RemoveAll(fsys, dir); err != nil {
		return err
	}
	for _, name := range []string{dir, path.Join(dir, partsDir)} {
		if err := fsys.Mkdir(name); err != nil {
			return err
		}
	}
	w, err := wal.Create(o.walOptions(dir, m.WAL), wal.Position{}, &raftpb.HardState{})
	if err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	if err := writeManifest(fsys, dir, m); err != nil {
		return err
	}
	return rename(fsys, dir, o.Dir)
}

func rename(fsys vfs.FS, from, to string) error {
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(to))
}

// Delete removes the directory of a closed shard. After a crash it is either whole, or no longer a shard.
func Delete(fsys vfs.FS, dir string) error {
	if err := vfs.RemoveAll(fsys, dir+deletingSuffix); err != nil {
		return err
	}
	if err := rename(fsys, dir, dir+deletingSuffix); err != nil {
		return err
	}
	return vfs.RemoveAll(fsys, dir+deletingSuffix)
}

// List returns the names at the root of fsys, without those that an interrupted Create or Delete has left, or that were set aside.
// It completes the interrupted deletions, so nothing else may use fsys meanwhile.
func List(fsys vfs.FS) (dirs []string, err error) {
	names, err := fsys.List(".")
	for _, name := range names {
		switch {
		case strings.Contains(name, asideInfix), strings.HasSuffix(name, creatingSuffix):
		case strings.HasSuffix(name, deletingSuffix):
			err = errors.Join(err, vfs.RemoveAll(fsys, name))
		default:
			dirs = append(dirs, name)
		}
	}
	return dirs, err
}

// SetAside renames a file or a directory that geomq cannot use, but that may have the only copy of some entries.
func SetAside(fsys vfs.FS, name string) (newName string, err error) {
	newName = name + asideInfix + strconv.FormatUint(NewID(), 16)
	return newName, rename(fsys, name, newName)
}

// Recovered is what a start has found in the WAL after the applied entry.
type Recovered struct {
	wal.Recovered
	// Loss is set if acknowledged entries may be lost. The Shard then has no WAL until Rejoin.
	Loss *wal.LossError
}

// Open opens a shard at its last checkpoint. If it has no directory, or no valid manifest, Open creates an empty one with a new ID.
// The caller must ensure that the shard is not open, also in another process.
func Open(o Options) (*Shard, Recovered, error) {
	s := &Shard{opts: o.withDefaults(), parts: map[uint64]*partCopy{}, byID: map[geo.CommitLog]*partCopy{}, wake: sys.NewSignal()}
	s.jobs.wake = sys.NewSignal()
	recovered, err := s.open()
	if err != nil {
		_ = s.Close() // nothing has been written that a later start depends on
		return nil, Recovered{}, fmt.Errorf("open the shard in %s: %w", o.Dir, err)
	}
	return s, recovered, nil
}

func (s *Shard) open() (r Recovered, err error) {
	m, err := s.loadManifest()
	if err != nil {
		return r, err
	}
	s.identity = m.Identity
	s.walID = m.WAL
	s.applied = m.Applied
	s.termEnds = m.TermEnds
	s.members = m.Members
	s.nextPart = m.NextPart
	s.wal, r.Recovered, err = wal.Open(s.opts.walOptions(s.opts.Dir, s.walID), m.Applied)
	r.Loss, _ = errors.AsType[*wal.LossError](err)
	if err != nil && r.Loss == nil {
		return r, err
	}

	// Files that the manifest does not list can be derived from the WAL, unless that is damaged. A member has peers for them.
	cleaning := s.opts.Logs
	if r.Loss != nil && m.Identity.Generation == (Generation{}) {
		cleaning.FS = keepingFS{cleaning.FS}
	}
	for _, stored := range m.Parts {
		if err := s.loadPart(&stored, &cleaning); err != nil {
			return r, fmt.Errorf("%s: %w", stored.ID, err)
		}
	}
	s.checkSpace()
	return r, s.removeUnlistedParts(cleaning.FS)
}

// loadManifest returns a manifest that is durable. After a kill or a failed sync, the one that can be read may not be, and a power
// failure would then bring back its predecessor, whose files this start removes.
func (s *Shard) loadManifest() (*manifest, error) {
	fsys := s.opts.Logs.FS
	dir := s.opts.Dir
	if err := vfs.RemoveAll(fsys, dir+deletingSuffix); err != nil {
		return nil, err
	}
	m, err := readManifest(fsys, dir)
	switch {
	case errors.Is(err, errManifest):
		m, err = s.replaceDirectory()
	case err == nil && m.Creating: // it has never been used
		if err = Delete(fsys, dir); err == nil {
			m, err = s.opts.create()
		}
	}
	if err != nil {
		return nil, err
	}
	// If the parts' directory is missing, their segments count as damaged. Writing the manifest syncs the new one's name.
	if err := fsys.Mkdir(path.Join(dir, partsDir)); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return m, writeManifest(fsys, dir, m)
}

func (s *Shard) replaceDirectory() (*manifest, error) {
	fsys := s.opts.Logs.FS
	aside, err := SetAside(fsys, s.opts.Dir)
	if err == nil {
		s.opts.Log.Error("both manifests of a shard are damaged, so it starts empty; remove the old directory once its logs are complete again",
			"directory", aside)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return s.opts.create()
}

func (s *Shard) loadPart(stored *storedPart, cleaning *commitlog.Options) error {
	var log, ids commitlog.State
	if err := errors.Join(log.UnmarshalBinary(stored.Log), ids.UnmarshalBinary(stored.IDs)); err != nil {
		return err
	}
	if _, keeps := cleaning.FS.(keepingFS); keeps {
		old := s.openPart(cleaning, stored.Info, log, ids)
		if err := errors.Join(old.log.Clean(), old.ids.log.Clean(), old.close()); err != nil {
			return err
		}
	}
	p := s.openPart(&s.opts.Logs, stored.Info, log, ids)
	s.parts[p.Number] = p
	if err := errors.Join(p.log.Clean(), p.ids.log.Clean()); err != nil { // the logs must remember which files are missing
		return err
	}
	if p.Number < s.nextPart {
		s.byID[p.ID] = p
	}
	return s.loadIDs(p)
}

// removeUnlistedParts removes the parts that were created after the checkpoint, or removed before it.
func (s *Shard) removeUnlistedParts(fsys vfs.FS) error {
	dir := path.Join(s.opts.Dir, partsDir)
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		number, err := strconv.ParseUint(strings.TrimSuffix(name, idsSuffix), 10, 64)
		if err != nil || s.parts[number] != nil {
			continue
		}
		if err := vfs.RemoveAll(fsys, path.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// keepingFS sets aside what would be removed.
type keepingFS struct{ vfs.FS }

func (k keepingFS) Remove(name string) error {
	_, err := SetAside(k.FS, name)
	return err
}

// Rejoin durably gives up the member's ID, and keeps the applied state. entries must be those after that state. If the WAL was lost,
// they begin a new one. The old one is set aside only after the manifest has the new ID and that state, because nothing else shows the loss.
func (s *Shard) Rejoin(entries []*raftpb.Entry) (Recovered, error) {
	s.Resign()
	s.identity.ID = NewID()
	hardState := &raftpb.HardState{Term: new(s.applied.Term), Commit: new(s.applied.Index)}
	recovered := Recovered{HardState: hardState, Entries: entries}
	err := s.Checkpoint()
	if err != nil || s.wal != nil {
		return recovered, err
	}
	aside, err := SetAside(s.opts.Logs.FS, path.Join(s.opts.Dir, walDir))
	if err == nil {
		s.opts.Log.Warn("kept a damaged WAL; remove it once the shard's logs are complete again", "directory", aside)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return recovered, err
	}
	if s.wal, err = wal.Create(s.opts.walOptions(s.opts.Dir, s.walID), s.applied, hardState); err != nil {
		return recovered, err
	}
	if err := s.wal.Save(nil, entries); err != nil {
		return recovered, err
	}
	return recovered, s.wal.Sync()
}

// Promise durably records that the member takes part in no generation before g.
func (s *Shard) Promise(g Generation) error {
	s.identity.Promise = g
	return s.Checkpoint()
}

// Adopt durably moves a member without any entry to a generation.
func (s *Shard) Adopt(g Generation) error {
	s.identity.Generation = g
	return s.Promise(g)
}

// Found durably begins the promised generation with the applied state, which becomes its snapshot at a position. The parts are
// unclean. What an unfinished CatchUp has copied is kept too, because it was committed, and no other copy may be left.
func (s *Shard) Found(at wal.Position, members []Member) error {
	for _, p := range s.allParts() {
		if err := s.loadIDs(p); err != nil {
			return fmt.Errorf("load the message IDs of %s: %w", p.ID, err)
		}
	}
	s.identity.Generation = s.identity.Promise
	s.members = members
	s.markUnclean()
	s.mu.Lock()
	s.applied = at
	for _, p := range s.allParts() {
		if p.Number >= s.nextPart {
			s.reveal(p)
		}
	}
	s.mu.Unlock()
	return s.Checkpoint()
}

func (s *Shard) markUnclean() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.parts {
		p.Unclean = true
		p.Move.ID = 0
	}
	s.changed.Notify()
}
