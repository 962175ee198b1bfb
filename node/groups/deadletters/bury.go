package deadletters

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/node/logs"
)

// Headers of a dead letter, before those of the entry itself.
const (
	headerGroup      = "Dead-Letter-Group"
	headerFrom       = "Dead-Letter-From"       // e.g. ORDERS@us-east/17
	headerSubject    = "Dead-Letter-Subject"    // of the entry
	HeaderDeliveries = "Dead-Letter-Deliveries" // at most so many
	headerRegion     = "Dead-Letter-Region"     // whose members gave it up
	HeaderReason     = "Dead-Letter-Reason"     // if one of them has said so
)

// producersID is the line with the id that an entry had from its producer, none where it had none.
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

// Largest is the largest dead letter, header and body together: its headers are longer
// than those of the entry of which it is made.
func Largest(cfg *configs.Config) int64 {
	return int64(cfg.Broker.MaxPayload) - broker.LeastReserve
}

// Lapse makes a dead letter of a message that was to come into a log, and whose producer never said whether it shall.
// It stands among the letters as if a group of the producer's name had given it up.
func (k *Keeper) Lapse(ctx context.Context, log geo.LogName, producer, from string, e *entry.Entry) error {
	dead := k.Log(log)
	if dead == nil {
		return fmt.Errorf("%w: %s has no log %s%s for what its producer does not commit", admin.ErrNotReady, k.Config.Region, log, Suffix)
	}
	return k.Bury(ctx, dead, cmp.Or(producer, "nobody"), from, e)
}

// Bury publishes into dead the letter of an entry that stands at from and that who gave up. more are further headers.
func (k *Keeper) Bury(ctx context.Context, dead *logs.Log, who, from string, e *entry.Entry, more ...[2]string) error {
	lines := append([][2]string{
		{entry.MessageID, who + "/" + from}, {headerGroup, who}, {headerFrom, from}, {headerSubject, string(e.Subject)}, {headerRegion, string(k.Config.Region)},
	}, more...)
	subject := fmt.Sprintf("%s%s.%s.%s", subjectStart, strings.TrimSuffix(string(dead.ID.Log), Suffix), who, e.Subject)
	most := Largest(k.Config)
	header := headerWith(e.Header, append(lines, producersID(e.Header)...))
	if int64(len(header)+len(e.Body)) > most {
		header = headerWith(e.Header, lines)
	}
	if size := int64(len(header) + len(e.Body)); size > most {
		return fmt.Errorf("%w: it would have %d bytes with its headers, %d more than broker.max_payload has room for", admin.ErrRefused, size, size-most)
	}
	return k.Writer.Publish(ctx, dead, subject, header, e.Body)
}

// headerWith is an entry's header block with lines in front, and without what was said to
// the stream in which it stood or comes from an earlier burial.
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
