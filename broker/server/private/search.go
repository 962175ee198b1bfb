package private

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// The server's index knows only the first and the last block of a subject. A summary lets a search skip a block between them: it is
// the file subjects/N.sum in the stream's directory, with the CRC-32 of each subject in block N.
//
// Summaries are hints, and are neither synced nor updated. A search compares its result with the counts of the index, and reads the
// skipped blocks if they differ.

func (s *Store) summaries() string { return filepath.Join(string(s.files), "subjects") }

func (s *Store) summary(number uint32) string {
	return filepath.Join(s.summaries(), fmt.Sprint(number, ".sum"))
}

func hashSubject(subject []byte) uint32 { return crc32.ChecksumIEEE(subject) }

// Summarize writes the summaries of the blocks that have become full since its last call. It takes their subjects from the
// server's memory, where they stay for two minutes after the last access.
func (s *Store) Summarize() error {
	if err := os.Mkdir(s.summaries(), 0o700); err != nil && !errors.Is(err, fs.ErrExist) { // fails if the stream is gone
		return err
	}
	pollRLock(s.mu)
	blocks := slices.Clone(*s.blocks)
	s.mu.RUnlock()
	for i := len(blocks) - 2; i >= 0; i-- {
		b := s.blockAt(blocks[i])
		if _, err := os.Stat(s.summary(b.number)); err == nil {
			break
		}
		hashes := b.loadedSubjects()
		if len(hashes) == 0 {
			break
		}
		if err := s.writeSummary(b.number, hashes); err != nil {
			return err
		}
	}
	return nil
}

func (b *block) loadedSubjects() (hashes []uint32) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	(*b.subjects).IterFast(func(subject []byte, _ *server.SimpleState) bool {
		hashes = append(hashes, hashSubject(subject))
		return true
	})
	return hashes
}

// PruneSummaries removes the summaries of the blocks before oldest.
func (s *Store) PruneSummaries(oldest uint32) error {
	numbers, err := numberedFiles(s.summaries(), ".sum")
	for i := 0; err == nil && i < len(numbers) && numbers[i] < oldest; i++ {
		err = os.Remove(s.summary(numbers[i]))
	}
	return err
}

// DropSummaries removes all summaries. Searches write none until the next Summarize.
func (s *Store) DropSummaries() error { return os.RemoveAll(s.summaries()) }

func (s *Store) writeSummary(number uint32, hashes []uint32) error {
	slices.Sort(hashes)
	var data []byte
	for _, hash := range slices.Compact(hashes) {
		data = le.AppendUint32(data, hash)
	}
	return os.WriteFile(s.summary(number), data, 0o600)
}

// Span returns the offsets of the blocks from the first to the last one in which the index has a subject that matches a filter. Unlike
// the server's own searches, it reads no message, so it also covers a message whose subject has become corrupt.
func (s *Store) Span(filters []string) geo.Range {
	first, last := ^uint32(0), uint32(0)
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, filter := range filters {
		s.subjects.match(filter, func(_ []byte, c *subjectCount) {
			first = min(first, c.first)
			last = max(last, c.last)
		})
	}
	from := sort.Search(len(*s.blocks), func(i int) bool { return s.block(i).number >= first })
	to := sort.Search(len(*s.blocks), func(i int) bool { return s.block(i).number > last })
	if from >= to {
		return geo.Range{First: 1}
	}
	return geo.Range{First: geo.Offset(s.block(from).first.load()), Last: geo.Offset(s.block(to - 1).last.load())}
}

// Search returns the offsets of the messages whose subjects match filter. If it finds fewer than the index counts, it also returns
// the offsets of the corrupt messages, whose subjects are unknown. It calls progress with the first offset of each block that it
// reads, and stops if that returns an error.
func (s *Store) Search(filter string, progress func(geo.Offset) error) (found, corrupt geo.Ranges, err error) {
	q := search{Store: s, filter: filter, hashes: map[uint32]bool{}, progress: progress}
	first, last := ^uint32(0), uint32(0)
	s.mu.RLock()
	s.subjects.match(filter, func(subject []byte, c *subjectCount) {
		q.hashes[hashSubject(subject)] = true
		q.total += c.total
		first = min(first, c.first)
		last = max(last, c.last)
	})
	q.end = s.state.LastSeq
	from := sort.Search(len(*s.blocks), func(i int) bool { return s.block(i).number >= first })
	to := sort.Search(len(*s.blocks), func(i int) bool { return s.block(i).number > last })
	blocks := slices.Clone((*s.blocks)[from:max(from, to)])
	s.mu.RUnlock()

	var skipped []*block
	for _, at := range blocks {
		if b := s.blockAt(at); q.excludes(b) {
			skipped = append(skipped, b)
		} else if err := q.read(b); err != nil {
			return nil, nil, err
		}
	}
	for ; q.count != q.total && len(skipped) > 0; skipped = skipped[1:] {
		if err := q.read(skipped[0]); err != nil {
			return nil, nil, err
		}
	}
	if s.closed.Load() { // its blocks have looked removed
		return nil, nil, server.ErrStoreClosed
	}
	if q.count == q.total {
		q.corrupt = nil
	}
	return geo.Union(q.found), geo.Union(q.corrupt), nil
}

// search is one call of Search.
type search struct {
	*Store
	filter   string
	progress func(geo.Offset) error
	hashes   map[uint32]bool // of the matching subjects
	total    uint64          // their number of messages
	end      uint64          // the last sequence that total includes

	found, corrupt geo.Ranges
	count          uint64 // of found
}

// excludes reports whether a block has a summary without any matching subject.
func (s *search) excludes(b *block) bool {
	data, err := os.ReadFile(s.summary(b.number))
	for ; len(data) >= 4; data = data[4:] {
		if s.hashes[le.Uint32(data)] {
			return false
		}
	}
	return err == nil
}

// read adds the matches of a block to the result, and writes the block's summary.
func (s *search) read(b *block) error {
	if err := s.progress(geo.Offset(b.first.load())); err != nil {
		return err
	}
	state, file, _, err := s.load(b)
	if err != nil {
		return err
	}
	var hashes []uint32
	var offsets []geo.Offset
	for i := range file.records {
		r := &file.records[i]
		if !r.isMessage() || !state.holds(r.seq) {
			continue
		}
		hash := hashSubject(r.subject)
		hashes = append(hashes, hash)
		if s.hashes[hash] && r.seq <= s.end && server.SubjectMatchesFilter(string(r.subject), s.filter) {
			offsets = append(offsets, geo.Offset(r.seq))
		}
	}
	corrupt := geo.RangesOf(unreadable(&state, file.records))
	s.found = append(s.found, geo.RangesOf(offsets)...)
	s.corrupt = append(s.corrupt, corrupt...)
	s.count += uint64(len(offsets))
	if len(hashes) > 0 && len(corrupt) == 0 && state.last < s.end {
		_ = s.writeSummary(b.number, hashes) // otherwise the next search reads the block again
	}
	return nil
}
