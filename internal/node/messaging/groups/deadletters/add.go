package deadletters

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"geomq/broker/log/logdef"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// Headers of a dead letter. They precede those of the original message.
const (
	headerGroup      = "Dead-Letter-Group"
	headerFrom       = "Dead-Letter-From"       // e.g. ORDERS@us-east/17
	headerSubject    = group.SubjectHeader      // original subject
	HeaderDeliveries = "Dead-Letter-Deliveries" // upper bound
	headerRegion     = "Dead-Letter-Region"     // the region that dead-lettered it
	HeaderReason     = "Dead-Letter-Reason"     // if a member gave one
	// headerOverflow is the length of the letter's complete header block, which precedes the body
	// when it is too large to be stored as headers.
	headerOverflow = "Dead-Letter-Header-Bytes"
)

const (
	maxHeaderBytes  = 1<<16 - 1 // JetStream's limit
	maxSubjectBytes = 1024      // limits the original subject within a dead letter's subject
)

// producersID returns the header with the producer's message ID, or nil if there was none.
func producersID(header []byte) (line [][2]string) {
	id := entry.Value(header, entry.ProducersID)
	if len(id) == 0 {
		id = entry.Value(header, entry.MessageID)
	}
	if len(id) > 0 {
		line = [][2]string{{entry.ProducersID, string(id)}}
	}
	return line
}

// Largest returns the maximum size of a dead letter, including its additional headers.
func Largest(cfg *configs.Config) int64 {
	return int64(cfg.Broker.MaxPayload) - logdef.LeastReserve
}

// StoreExpired dead-letters a transactional message that its producer neither committed nor rolled back. The producer's
// name takes the place of the group.
func (st *Store) StoreExpired(ctx context.Context, log geo.LogName, producer, from string, e *entry.Entry) error {
	dead := st.Log(log)
	if dead == nil {
		return fmt.Errorf("%w: %s has no log %s for uncommitted transactions", api.ErrNotReady, st.Config.Region, log.DeadLetterLog())
	}
	return st.publish(ctx, dead, cmp.Or(producer, "nobody"), from, e)
}

// Add publishes a dead letter for e to the log dead. from locates e, who names the group, and more holds additional
// headers.
func (st *Store) Add(ctx context.Context, dead *logs.Log, who, from string, e *entry.Entry, more ...[2]string) error {
	if err := st.publish(ctx, dead, who, from, e, more...); err != nil {
		return err
	}
	count, _ := st.added.LoadOrStore(who, new(atomic.Uint64))
	count.(*atomic.Uint64).Add(1)
	return nil
}

// publish is like Add, but counts nothing.
func (st *Store) publish(ctx context.Context, dead *logs.Log, who, from string, e *entry.Entry, more ...[2]string) error {
	key, original := who+"/"+from, string(e.Subject)
	if group.IsRetrySubject(who, original) { // keep the new key, or the letter would be dropped as a duplicate
		from, original = string(entry.Value(e.Header, headerFrom)), originalSubject(e.Header)
	}
	lines := append([][2]string{
		{entry.MessageID, key}, {headerGroup, who}, {headerFrom, from}, {headerSubject, original}, {headerRegion, string(st.Config.Region)},
	}, more...)
	subject := letterSubject(fmt.Sprintf("%s%s.%s.", geo.DeadLetterPrefix, Source(dead.ID.Log), who), original)
	limit := Largest(st.Config)
	header := headerWith(e.Header, append(lines, producersID(e.Header)...))
	if int64(len(header)+len(e.Body)) > limit {
		header = headerWith(e.Header, lines)
	}
	body := e.Body
	if len(header) > maxHeaderBytes {
		short := slices.DeleteFunc(lines, func(l [2]string) bool { return l[0] == headerSubject })
		header, body = headerWith(nil, append(short, [2]string{headerOverflow, strconv.Itoa(len(header))})), slices.Concat(header, body)
	}
	if size := int64(len(header) + len(body)); size > limit {
		return fmt.Errorf("%w: with its headers it would have %d bytes, %d more than broker.max_payload allows", api.ErrRefused, size, size-limit)
	}
	return st.Writer.Publish(ctx, dead, subject, header, body)
}

// Forget drops the counter of a group that no longer exists.
func (st *Store) Forget(group string) { st.added.Delete(group) }

// Added returns the number of dead letters that this Store has added for a group.
func (st *Store) Added(group string) uint64 {
	if count, ok := st.added.Load(group); ok {
		return count.(*atomic.Uint64).Load()
	}
	return 0
}

// letterSubject appends a publishable form of original to prefix. The exact subject is in a header.
func letterSubject(prefix, original string) string {
	tail := entry.SafeSubject(original)
	return entry.SafeSubject(prefix + tail[:min(len(tail), maxSubjectBytes)])
}

// unpack returns the complete header block of a dead letter and the original body.
func unpack(letter *entry.Entry) (header, body []byte) {
	n, err := strconv.Atoi(string(entry.Value(letter.Header, headerOverflow)))
	if err != nil || n < 0 || n > len(letter.Body) {
		return letter.Header, letter.Body
	}
	return letter.Body[:n], letter.Body[n:]
}

// originalSubject returns the subject recorded in a dead letter's header block. Unlike entry.Value
// it keeps Unicode white space, which a subject may begin or end with.
func originalSubject(header []byte) string {
	_, rest, _ := bytes.Cut(header, []byte("\r\n"+headerSubject+": "))
	subject, _, _ := bytes.Cut(rest, []byte("\r\n"))
	return string(subject)
}

// headerWith prepends lines to a header block, and removes existing Nats-* and Dead-Letter-* headers.
func headerWith(block []byte, lines [][2]string) []byte {
	header := []byte(entry.HeaderStart)
	for _, l := range lines {
		header = fmt.Appendf(header, "%s: %s\r\n", l[0], l[1])
	}
	for line := range bytes.SplitAfterSeq(bytes.TrimPrefix(block, []byte(entry.HeaderStart)), []byte("\n")) {
		name, _, named := bytes.Cut(bytes.ToLower(line), []byte(":"))
		if named && !bytes.HasPrefix(name, []byte("nats-")) && !bytes.HasPrefix(name, []byte("dead-letter-")) {
			header = append(header, line...)
		}
	}
	if len(header) == len(entry.HeaderStart) {
		return nil
	}
	return append(header, "\r\n"...)
}
