package private

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

// When the server finds an invalid record, it truncates the file there, and with that erases all intact records behind it. It
// does so in two situations:
//
//   - At a start without a usable index, it reads all files. Call Salvage for them first.
//   - When it loads a block whose record lengths are invalid, it logs a warning and then reads the file again. Call Salvage from the
//     logger, if ParseWarning reports a corrupt file.

// Warning is a server's warning that it cannot load a block.
type Warning struct {
	// Stream is the name of the stream, which may be in any account.
	Stream string
	// Files and Block identify a corrupt file that is about to be truncated. They are zero if the file could not be read at all.
	Files Files
	Block uint32
}

// ParseWarning parses the arguments of server.Logger.Warnf. It reports false for a warning of another kind. The goroutine that
// logs such a warning holds the block's lock, and possibly those of the store, the stream and a consumer.
func ParseWarning(format string, args []any) (w Warning, ok bool) {
	rest, ok := strings.CutPrefix(format, "Filestore [")
	if !ok || len(args) == 0 {
		return w, false
	}
	w.Stream, rest, _ = strings.Cut(rest, "] ")
	if strings.HasPrefix(rest, "loadBlock error") {
		return w, true
	}
	path, _ := args[0].(string)
	number, err := strconv.ParseUint(strings.TrimSuffix(filepath.Base(path), ".blk"), 10, 32)
	if err != nil || !strings.HasPrefix(rest, "indexCacheBuf corrupt record state") {
		return w, false
	}
	w.Files = Files(filepath.Dir(filepath.Dir(path)))
	w.Block = uint32(number)
	return w, true
}

// Salvage changes a corrupt block file so that the server finds all of its intact records, and reports whether it was corrupt. The
// original is kept until Store.DropSalvaged. If end is above the file's last intact record, the offsets up to it are skipped,
// so that the end of the stream does not move backwards.
//
// Unlike the other methods of Files, it may also be called while the block's lock is held.
func (f Files) Salvage(number uint32, end geo.Offset) (corrupt bool, err error) {
	path := blockPath(f.msgs(), number)
	data, err := readFile(path)
	if err != nil {
		return false, err
	}
	c := codecOf(f.stream(), number)
	file := c.decode(data)
	var marker []record
	if uint64(end) > file.last() {
		marker = []record{{seq: uint64(end) | skipped, time: time.Now().UnixNano()}}
	}
	// If the first bytes of a compressed file are damaged, it looks uncompressed. Its first record may still be readable,
	// after a header that is too short to be padded.
	shortGap := slices.ContainsFunc(file.gaps, func(gap span) bool { return gap.end-gap.start < minRecord })
	if f.Compressed(number) || shortGap {
		if file.intact() {
			return false, nil
		}
		if err := f.keep(number, data); err != nil {
			return true, err
		}
		return true, sys.ReplaceFileDurably(path, c.encode(slices.Concat(file.records, marker)))
	}
	if !file.corrupt() && marker == nil {
		return false, nil
	}
	// Padding overwrites only unreadable bytes. It is therefore safe without a copy, which a full disk has no room for.
	return true, errors.Join(f.keep(number, data), pad(path, c, &file, marker))
}

// pad overwrites each gap of an uncompressed file with a record that the server ignores, and replaces everything after the last
// record with marker. It changes the file in place, because the server may have it open.
func pad(path string, c codec, f *blockFile, marker []record) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	for _, gap := range f.gaps {
		padding := record{seq: skipped, body: make([]byte, gap.end-gap.start-minRecord)}
		if _, err := file.WriteAt(c.encode([]record{padding}), int64(gap.start)); err != nil {
			return err
		}
	}
	tail := c.encode(marker)
	if _, err := file.WriteAt(tail, int64(f.end)); err != nil {
		return err
	}
	if err := file.Truncate(int64(f.end + len(tail))); err != nil {
		return err
	}
	return file.Sync()
}

func (f Files) salvaged() string { return filepath.Join(string(f), "damaged") }

// keep durably stores the content of a corrupt block file.
func (f Files) keep(number uint32, data []byte) error {
	if err := os.MkdirAll(f.salvaged(), 0o700); err != nil {
		return err
	}
	return sys.ReplaceFileDurably(blockPath(f.salvaged(), number), data)
}

// Head describes the beginning of a stream's files.
type Head struct {
	// First is the offset of the first readable message, and Block the number of its file. Both are 0 if there is none.
	First geo.Offset
	Block uint32
	// Corrupt indicates that unreadable bytes precede the message in its file.
	Corrupt bool
}

// Head finds the first readable message.
func (f Files) Head() (Head, error) {
	numbers, err := f.Blocks()
	for _, number := range numbers {
		start, _ := readStart(blockPath(f.msgs(), number), 4<<10) // the whole file is read after an error
		file := codecOf(f.stream(), number).decode(start)
		if !slices.ContainsFunc(file.records, func(r record) bool { return r.isMessage() }) {
			if file, err = f.read(f.msgs(), number); err != nil {
				return Head{}, err
			}
		}
		position := 0
		for _, r := range file.records {
			if r.isMessage() {
				return Head{First: geo.Offset(r.seq), Block: number, Corrupt: len(file.gaps) > 0 && file.gaps[0].start <= position}, nil
			}
			position += int(r.size())
		}
	}
	return Head{}, err
}

// Tail describes the end of a stream's files.
type Tail struct {
	// Last is the highest offset in a readable record, or 0.
	Last geo.Offset
	// Corrupt indicates that unreadable bytes follow, which an interrupted write does not explain.
	Corrupt bool
	// Intact indicates that the files that were read are not corrupt anywhere.
	Intact bool
}

// Tail reads the files from the newest one, until it has found a message or a skipped offset.
func (f Files) Tail() (Tail, error) {
	tail := Tail{Intact: true}
	numbers, err := f.Blocks()
	for _, number := range slices.Backward(numbers) {
		file, err := f.read(f.msgs(), number)
		if err != nil {
			return tail, err
		}
		tail.Last = max(tail.Last, geo.Offset(file.last()))
		tail.Corrupt = tail.Corrupt || file.corruptTail || (file.torn && !f.endsAtSector(number))
		tail.Intact = tail.Intact && !file.corrupt()
		if slices.ContainsFunc(file.records, func(r record) bool { return r.seq&tombstone == 0 && r.sequence() > 0 }) {
			break
		}
	}
	return tail, err
}

// endsAtSector reports whether a file's size is a multiple of the smallest sector. A kill or a full disk interrupts a write only there.
func (f Files) endsAtSector(number uint32) bool {
	info, err := f.Stat(number)
	return err == nil && info.Size()%512 == 0
}

// Restart makes a stream without any readable message continue after the offset end. Its new file has a number above after, which
// leaves the lower numbers to Store.Fill.
func (f Files) Restart(end geo.Offset, after uint32) error {
	if err := os.MkdirAll(f.msgs(), 0o700); err != nil {
		return err
	}
	numbers, err := f.Blocks()
	if err != nil {
		return err
	}
	number := slices.Max(append(numbers, after)) + 1
	marker := record{seq: uint64(end) | skipped, time: time.Now().UnixNano()}
	return sys.ReplaceFileDurably(blockPath(f.msgs(), number), codecOf(f.stream(), number).encode([]record{marker}))
}
