package blocks

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"geomq/broker/server/private"
	"geomq/geo"
)

// The server derives a log's first and last offset from its block files. A log that has lost its oldest file therefore looks trimmed,
// and one that has lost its newest entries looks as if they had never been written. The file "bounds" records both independently.
//
// It is one line with a checksum, which is overwritten in place, so that a full disk does not prevent an update.
const (
	boundsFile   = "bounds"
	boundsFormat = "%20d %10d %20d %10d %20d"
)

// boundsRecord is the content of a log's bounds file. The zero value means that nothing is known.
type boundsRecord struct {
	// Bounds are written whenever the oldest file changes or a write is synced, and otherwise once a second. They are not synced.
	private.Bounds
	// reserved is a floor that retention has not passed at a power cut. It is synced before retention gets there.
	reserved geo.Offset
}

func (r boundsRecord) encode() []byte {
	line := fmt.Appendf(nil, boundsFormat, r.Floor, r.FloorBlock, r.End, r.EndBlock, r.reserved)
	return fmt.Appendf(line, " %08x\n", crc32.ChecksumIEEE(line))
}

// readBounds returns the zero value if the file is missing or corrupt.
func readBounds(dir string) (r boundsRecord) {
	text, err := os.ReadFile(filepath.Join(dir, boundsFile))
	if err != nil {
		return boundsRecord{}
	}
	_, err = fmt.Sscan(string(text), &r.Floor, &r.FloorBlock, &r.End, &r.EndBlock, &r.reserved)
	if err != nil || string(r.encode()) != string(text) {
		return boundsRecord{}
	}
	return r
}

func writeBounds(dir string, r boundsRecord) error {
	file, err := os.OpenFile(filepath.Join(dir, boundsFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(r.encode())
	return errors.Join(err, file.Close())
}

// afterPowerCut returns the bounds that hold although unsynced writes were lost. Retention may have removed files that the record
// does not know of, and recovery does not trust the end of such a log anyway.
func (r boundsRecord) afterPowerCut() boundsRecord {
	r.Floor = max(r.Floor, r.reserved)
	r.End = 0
	return r
}

// knownBounds combines a log's record with its index, which is more recent after a clean shutdown or if an earlier release has run
// since.
func knownBounds(record boundsRecord, index private.IndexState) private.Bounds {
	known := record.Bounds
	if record == (boundsRecord{}) && !index.Current {
		return known // retention may have removed any number of files since the index was written
	}
	if index.Bounds.Floor > known.Floor {
		known.Floor = index.Bounds.Floor
		known.FloorBlock = index.Bounds.FloorBlock
	}
	known.End = max(known.End, index.Bounds.End)
	return known
}

// lostFront returns the offsets from the floor that are missing before the first readable message. first is its offset, or the
// offset after the log's end if there is no message.
//
// The recorded floor may be behind, and the server may have compacted the oldest file since. As long as that file has readable
// messages and no corrupt bytes before them, nothing is lost.
func lostFront(known private.Bounds, head private.Head, first geo.Offset) geo.Range {
	inFloorBlock := head.First > 0 && head.Block <= known.FloorBlock
	if known.Floor == 0 || first <= known.Floor || (inFloorBlock && !head.Corrupt) {
		return noFront
	}
	return geo.Range{First: known.Floor, Last: first - 1}
}

// reserveTicks is how many calls of reserve a reservation lasts at the current rate of retention.
const reserveTicks = 10

// reserve returns the record that follows last, and whether it must be synced. last is the result of the previous call.
//
// Only the removal of a whole file survives a power cut. The floor is therefore reserved once retention approaches the end of the
// oldest file, and the reservation is renewed when half of it is used.
func reserve(last boundsRecord, now private.Bounds, floorBlockEnd geo.Offset) (next boundsRecord, durable bool) {
	next = boundsRecord{Bounds: now, reserved: last.reserved}
	if last.Floor == 0 {
		return next, now.Floor > 0
	}
	if now.Floor <= last.Floor {
		next.reserved = min(last.reserved, now.Floor)
		return next, false
	}
	ahead := (now.Floor - last.Floor) * reserveTicks
	needed := now.Floor + ahead/2
	if needed > floorBlockEnd && needed > last.reserved {
		next.reserved = now.Floor + ahead
		return next, true
	}
	overtaken := now.FloorBlock != last.FloorBlock && now.Floor > last.reserved
	return next, overtaken
}
