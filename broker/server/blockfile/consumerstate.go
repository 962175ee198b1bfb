package blockfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// A consumer's state file begins with these two bytes.
const (
	consumerStateMagic   = 22
	consumerStateVersion = 2
)

// ValidConsumerState reports whether data is the content of a consumer's state file. That file has no checksum, so a
// valid one may still be wrong. Its header is followed by varints:
//
//   - the ack floor and the last delivery, each as consumer and stream sequence
//   - the number of pending entries and, if there are any, the write time and three numbers for each
//   - the number of redelivered entries, and two numbers for each
func ValidConsumerState(data []byte) bool {
	rest, ok := bytes.CutPrefix(data, []byte{consumerStateMagic, consumerStateVersion})
	var numbers []uint64
	for ok && len(rest) > 0 {
		number, size := binary.Uvarint(rest)
		ok = size > 0
		numbers = append(numbers, number)
		rest = rest[max(size, 0):]
	}
	count := uint64(len(numbers))
	if !ok || count < 6 {
		return false
	}
	floor := numbers[1]
	last := numbers[3]
	pending := numbers[4]
	at := uint64(5) // of the number of redelivered entries
	if pending > 0 {
		at += 1 + 3*min(pending, count)
	}
	return floor <= last && at < count && numbers[at] <= (count-at-1)/2
}

// ResetCorrupt truncates a consumer's state file if it is corrupt, because the server would neither load the consumer
// nor let it be recreated. No server may be running. A file of another format version is kept.
func ResetCorrupt(dir, name string) error {
	file := filepath.Join(dir, "obs", name, "o.dat")
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	otherVersion := len(data) > 1 && data[0] == consumerStateMagic && data[1] != consumerStateVersion
	if otherVersion || ValidConsumerState(data) {
		return nil
	}
	return os.Truncate(file, 0)
}
