package geo

import (
	"fmt"
	"strconv"
	"strings"
)

// Bucket is the name of a KV bucket that is replicated to all regions, such as "conf". Only its home region writes its
// log. NATS clients see it as the stream KV_conf.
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
			return "", fmt.Errorf("%w: %q contains %q; use letters, digits, '_' and '-'", ErrBucket, text, c)
		}
	}
	return Bucket(text), nil
}

// Stream returns the name of the stream from which NATS clients read the bucket.
func (b Bucket) Stream() string { return "KV_" + string(b) }

// Topic returns the subject pattern to which clients publish writes.
func (b Bucket) Topic() Topic { return Topic("$KV." + string(b) + ".>") }

// Log returns the name of the bucket's log. The number increases whenever the bucket changes its home or is recreated,
// so that offsets are never reused. The name cannot collide with a configured log.
func (b Bucket) Log(number uint64) LogName {
	return LogName(fmt.Sprintf("%s%d=%s", bucketPrefix, number, b))
}

// Bucket is the inverse of Bucket.Log. It reports false if n is not the log of a bucket.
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

// Compacted reports whether the log keeps only the newest entries of each subject, as control logs and bucket logs do.
// Gaps are normal in such a log.
func (c CommitLog) Compacted() bool {
	_, _, bucket := c.Log.Bucket()
	return bucket || c.Control()
}
