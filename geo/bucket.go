package geo

import (
	"fmt"
	"strconv"
	"strings"
)

// Bucket is the name of a KV bucket that all regions have, e.g. "conf". One of them is its home and
// writes its log; NATS clients know the bucket as the stream KV_conf.
type Bucket string

const (
	maxBucket    = 48
	bucketPrefix = "KV"
)

// ParseBucket returns text as a Bucket, or an error wrapping ErrBucket.
func ParseBucket(text string) (Bucket, error) {
	if text == "" || len(text) > maxBucket {
		return "", fmt.Errorf("%w: %q has %d characters, 1 to %d are allowed", ErrBucket, text, len(text), maxBucket)
	}
	for _, c := range text {
		if !isLower(c) && !isUpper(c) && !isDigit(c) && c != '_' && c != '-' {
			return "", fmt.Errorf("%w: %q holds %q; allowed are letters, digits, '_' and '-'", ErrBucket, text, c)
		}
	}
	return Bucket(text), nil
}

// Stream is where NATS clients read the bucket.
func (b Bucket) Stream() string { return "KV_" + string(b) }

// Topic is what they publish to that write it.
func (b Bucket) Topic() Topic { return Topic("$KV." + string(b) + ".>") }

// Log is the bucket's log. Its number grows whenever the bucket gets another home, or is made anew: so no
// offset of a log names two entries. No log of a configuration can be called so.
func (b Bucket) Log(number uint64) LogName {
	return LogName(fmt.Sprintf("%s%d=%s", bucketPrefix, number, b))
}

// Bucket is the one whose log has this name, and the log's number.
func (n LogName) Bucket() (b Bucket, number uint64, is bool) {
	front, name, found := strings.Cut(string(n), "=")
	digits, kv := strings.CutPrefix(front, bucketPrefix)
	number, err := strconv.ParseUint(digits, 10, 64)
	if !found || !kv || err != nil {
		return "", 0, false
	}
	if b, err = ParseBucket(name); err != nil || b.Log(number) != n {
		return "", 0, false
	}
	return b, number, true
}

// Compacted tells whether the log keeps the newest entries of each subject only, as a region's control log
// and a bucket's do: an offset without an entry means nothing there.
func (c CommitLog) Compacted() bool {
	_, _, bucket := c.Log.Bucket()
	return bucket || c.Control()
}
