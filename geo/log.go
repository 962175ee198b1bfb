package geo

import (
	"fmt"
	"strconv"
	"strings"
)

// LogName names a set of topics with one policy, e.g. "ORDERS". Each region has its own log of that name, and each
// queue of a log is a CommitLog.
type LogName string

const (
	maxLogName = 64
	// reservedPrefix begins the names of geomq's own streams.
	reservedPrefix = "GEOMQ"
	controlLog     = LogName("GEOMQ")
)

// ParseLogName returns text as a LogName, or an error wrapping ErrLogName. A log name is part of a stream name. It
// consists of letters, digits, '_' and '-', does not start with "GEOMQ", and does not end in "-<digits>", which is the
// suffix of a queue's stream.
func ParseLogName(text string) (LogName, error) {
	switch {
	case text == "":
		return "", fmt.Errorf("%w: it is empty", ErrLogName)
	case len(text) > maxLogName:
		return "", fmt.Errorf("%w: %q has %d characters, at most %d are allowed", ErrLogName, text, len(text), maxLogName)
	case strings.HasPrefix(strings.ToUpper(text), reservedPrefix):
		return "", fmt.Errorf("%w: %q begins with %s, which is reserved for geomq's own streams", ErrLogName, text, reservedPrefix)
	}
	for _, c := range text {
		if !isLower(c) && !isUpper(c) && !isDigit(c) && c != '_' && c != '-' {
			return "", fmt.Errorf("%w: %q contains %q; use letters, digits, '_' and '-'", ErrLogName, text, c)
		}
	}
	if _, _, numbered := cutQueue(text); numbered {
		return "", fmt.Errorf("%w: %q ends like a queue's stream (-<digits>)", ErrLogName, text)
	}
	return LogName(text), nil
}

// Queue is the number of a queue within its log, or SoleQueue.
type Queue int

// SoleQueue is the queue of a single-queue log. Its stream name has no number.
const SoleQueue Queue = -1

// Label returns the queue's number for subjects and metric labels. SoleQueue is "0".
func (q Queue) Label() string {
	if q == SoleQueue {
		return "0"
	}
	return strconv.Itoa(int(q))
}

// CommitLog identifies one queue of one origin's log: a sequence of entries at offsets 1, 2, 3, …, which clients see as
// a stream with the same name in every region. The Queue of a log with one queue is SoleQueue, and not 0.
type CommitLog struct {
	Log    LogName
	Queue  Queue
	Origin Region
}

// Stream returns the stream name that clients see, e.g. "ORDERS@us-east", or "ORDERS-0@us-east" if the log has several
// queues.
func (c CommitLog) Stream() string { return string(c.AppendStream(make([]byte, 0, 64))) }

// AppendStream appends the result of Stream to dst.
func (c CommitLog) AppendStream(dst []byte) []byte {
	dst = append(dst, c.Log...)
	if c.Queue != SoleQueue {
		dst = append(dst, '-')
		dst = strconv.AppendInt(dst, int64(c.Queue), 10)
	}
	dst = append(dst, '@')
	return append(dst, c.Origin...)
}

// ControlLog returns the log in which a region records its decisions for all other regions.
func ControlLog(region Region) CommitLog {
	return CommitLog{Log: controlLog, Queue: SoleQueue, Origin: region}
}

// Control reports whether c is a control log. Control logs are compacted by key, so gaps are normal.
func (c CommitLog) Control() bool { return c.Log == controlLog }

// String returns the stream name.
func (c CommitLog) String() string { return c.Stream() }

// ParseLogOrView is like ParseCommitLog, but also accepts the stream of a merged view, whose origin is "all".
func ParseLogOrView(stream string) (CommitLog, error) {
	name, isView := strings.CutSuffix(stream, "@all")
	if !isView {
		return ParseCommitLog(stream)
	}
	log, err := ParseLogName(name)
	return CommitLog{Log: log, Queue: SoleQueue, Origin: "all"}, err
}

// ParseCommitLog parses a stream name. The error wraps ErrCommitLog if the stream is not a CommitLog.
func ParseCommitLog(stream string) (CommitLog, error) {
	name, region, ok := strings.Cut(stream, "@")
	if !ok {
		return CommitLog{}, fmt.Errorf("%w: %q has no @REGION", ErrCommitLog, stream)
	}
	origin, err := ParseRegion(region)
	if err != nil {
		return CommitLog{}, fmt.Errorf("%w: %q: %w", ErrCommitLog, stream, err)
	}
	if stream == ControlLog(origin).Stream() {
		return ControlLog(origin), nil
	}
	if _, _, bucket := LogName(name).Bucket(); bucket {
		return CommitLog{Log: LogName(name), Queue: SoleQueue, Origin: origin}, nil
	}
	if ordered, is := LogName(name).CutOrder(); is {
		if _, err := ParseLogName(string(ordered)); err != nil {
			return CommitLog{}, fmt.Errorf("%w: %q: %w", ErrCommitLog, stream, err)
		}
		return CommitLog{Log: LogName(name), Queue: SoleQueue, Origin: origin}, nil
	}
	queue := SoleQueue
	if base, number, numbered := cutQueue(name); numbered {
		name, queue = base, number
	}
	log, err := ParseLogName(name)
	if err != nil {
		return CommitLog{}, fmt.Errorf("%w: %q: %w", ErrCommitLog, stream, err)
	}
	c := CommitLog{Log: log, Queue: queue, Origin: origin}
	if c.Stream() != stream {
		return CommitLog{}, fmt.Errorf("%w: %q is not written as %q", ErrCommitLog, stream, c.Stream())
	}
	return c, nil
}

// cutQueue splits "NAME-12" into NAME and 12.
func cutQueue(name string) (base string, queue Queue, numbered bool) {
	at := strings.LastIndexByte(name, '-')
	if at < 0 || at == len(name)-1 {
		return name, SoleQueue, false
	}
	for i := at + 1; i < len(name); i++ {
		if !isDigit(rune(name[i])) {
			return name, SoleQueue, false
		}
	}
	number, err := strconv.Atoi(name[at+1:])
	if err != nil {
		return name, SoleQueue, true // overflows an int, but is still a numeric suffix
	}
	return name[:at], Queue(number), true
}
