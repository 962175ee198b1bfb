package dedupe

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"geomq/geo"
	"geomq/geo/entry"
)

// Key returns the idempotency key of e, an entry of log in an epoch.
func Key(log geo.CommitLog, epoch uint64, e *entry.Entry) string {
	if id := entry.Value(e.Header, entry.MessageID); len(id) > 0 {
		return string(id)
	}
	return log.Stream() + "/" + strconv.FormatUint(epoch, 10) + "/" + strconv.FormatUint(uint64(e.Offset), 10)
}

// slice numbers the intervals of sliceWidth since 1970.
type slice uint64

func sliceOf(t time.Time) slice {
	return slice(max(t.UnixMilli(), 0) / sliceWidth.Milliseconds())
}

// keyID identifies a key within a slice. At a million keys per second, a collision takes hundreds of millions of years.
type keyID [12]byte

// identity is a Horizon's representation of a key.
type identity struct {
	// id is the tail of a SHA-256, or of the UUID, whose head is implied by the slice.
	id    keyID
	slice slice
	// timed means that the key embeds its time, so all copies are in one slice.
	timed bool
}

func identify(key string, stored time.Time) identity {
	if id, ok := uuidv7(key); ok {
		milliseconds := binary.BigEndian.Uint64(id[:8]) >> 16
		return identity{id: keyID(id[4:]), slice: slice(milliseconds / uint64(sliceWidth.Milliseconds())), timed: true}
	}
	sum := sha256.Sum256([]byte(key))
	return identity{id: keyID(sum[20:]), slice: sliceOf(stored)}
}

// uuidv7 parses a version 7 UUID in canonical form only, because differently spelled ids are different ids.
func uuidv7(key string) (uuid.UUID, bool) {
	if len(key) != 36 || key[14] != '7' || strings.ContainsAny(key, "ABCDEF") {
		return uuid.UUID{}, false
	}
	id, err := uuid.Parse(key)
	return id, err == nil && id.Variant() == uuid.RFC4122
}
