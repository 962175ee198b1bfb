package commitlog

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"sync"

	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/geo/chunk"
)

// A segment is the file ID.log, which is a sequence of chunks and nothing else. The ID is random, and has 16 hexadecimal digits. Only
// the newest segment is appended to. The others are closed, and have the derived files ID.index and ID.summary.
const (
	logSuffix     = ".log"
	indexSuffix   = ".index"
	summarySuffix = ".summary"
)

// maxChunks limits the chunks of a segment, and thereby the size of its index and the cost of a scan.
const maxChunks = 4096

// layout describes what has been written to a segment, whether or not it is hidden or damaged.
type layout struct {
	id     uint64
	size   int64
	chunks int64
	// fragments is the number of chunks that a rewrite could merge with the next one.
	fragments int64
	// fastBytes is the size of the chunks that a rewrite could compress better.
	fastBytes int64
	chunk.Stats
	distinct sketch
}

// segmentState is what a State has of a segment.
type segmentState struct {
	layout // changed under Log.writeMu and Log.mu
	// live counts the entries that are neither hidden nor damaged, unless stale is set.
	live  chunk.Totals
	stale bool
}

// segment is guarded by Log.mu.
type segment struct {
	segmentState
	listed     bool  // a State has included it
	retired    bool  // it is no longer one of the log's segments, and its files may be gone
	unreadable bool  // the disk has reported an error, which may be temporary
	closeError error // of a reader's descriptor
	// scans counts how often searches have scanned the chunks of each run; see matching.go.
	scans []uint8

	// indexMu keeps several readers from scanning the segment at once. It is taken before Log.mu.
	indexMu sync.Mutex
}

func (l *Log) fileName(id uint64, suffix string) string {
	return path.Join(l.dir, fmt.Sprintf("%016x%s", id, suffix))
}

func parseFileName(name string) (id uint64, suffix string, ok bool) {
	suffix = path.Ext(name)
	digits := strings.TrimSuffix(name, suffix)
	id, err := strconv.ParseUint(digits, 16, 64)
	known := suffix == logSuffix || suffix == indexSuffix || suffix == summarySuffix
	return id, suffix, known && err == nil && len(digits) == 16
}

// removeFiles removes the files of a segment, if they exist.
func (l *Log) removeFiles(s *segment) error {
	for _, suffix := range []string{summarySuffix, indexSuffix, logSuffix} {
		if err := vfs.RemoveAll(l.options.FS, l.fileName(s.id, suffix)); err != nil {
			return err
		}
	}
	return nil
}

// segmentFile is a segment that is open for writing.
type segmentFile struct {
	segment *segment
	file    vfs.File
}

// createSegment creates an empty segment for the offsets after last.
func (l *Log) createSegment(last geo.Offset) (segmentFile, error) {
	var id [8]byte
	rand.Read(id[:])
	s := &segment{}
	s.layout = layout{id: binary.LittleEndian.Uint64(id[:]), Stats: chunk.StatsAfter(last)}
	file, err := l.options.FS.Create(l.fileName(s.id, logSuffix))
	l.writer.namesChanged = true
	return segmentFile{s, file}, err
}

// write seals and writes a chunk after the segment's end, and returns the layout that includes it.
func (f segmentFile) write(c *chunk.Chunk, encoded []byte) (layout, error) {
	next := f.segment.layout
	chunk.Seal(encoded, chunk.Location{Segment: next.id, Position: next.size})
	if _, err := f.file.WriteAt(encoded, next.size); err != nil {
		return layout{}, err
	}
	next.size += int64(len(encoded))
	next.chunks++
	if chunk.IsFast(encoded) {
		next.fastBytes += int64(len(encoded))
	}
	next.Extend(c.Stats)
	next.distinct = next.distinct.withSubjects(c)
	return next, nil
}

// finish makes the segment's bytes durable, and closes it.
func (f segmentFile) finish() error {
	err := f.file.Sync()
	return errors.Join(err, f.file.Close())
}

// isFull reports whether no further chunk may be added to a segment that should have about size bytes.
func (s *layout) isFull(size int64) bool { return s.size >= size || s.chunks >= maxChunks }

// readSegment calls read with the segment's file. A file that is missing or short is corrupt.
func (l *Log) readSegment(s *segment, id uint64, read func(vfs.File) error) error {
	file, err := l.options.FS.Open(l.fileName(id, logSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", chunk.ErrCorrupt, err)
	}
	if err != nil {
		return err
	}
	err = read(file)
	if failure := file.Close(); failure != nil { // any descriptor may be the one that learns of a lost write
		l.mu.Lock()
		s.closeError = failure
		l.mu.Unlock()
	}
	return err
}

// readFull fills b from a position of a segment's file.
func readFull(file vfs.File, b []byte, position int64) error {
	n, err := file.ReadAt(b, position)
	switch {
	case n == len(b):
		return nil
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%w: %w", chunk.ErrCorrupt, err)
	}
	return err
}
