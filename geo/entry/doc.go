// Package entry defines the canonical entry: the content of a message in a CommitLog, independent of the region that
// stores it.
//
// An origin stores messages as producers sent them. A replica cannot, because JetStream would act on some headers (drop
// a repeated Nats-Msg-Id, reject a Nats-TTL, roll up the stream), and would do so again if a reader republished the
// message with its headers. A replica therefore stores an escaped form, which Entry.Stored encodes and FromStored
// decodes:
//
//   - Each header whose name starts with "nats-" or "geomq-", in any case, gets the prefix "Gq-". A name that is
//     already escaped this way gets another prefix, so decoding is unambiguous.
//   - Two headers are prepended: Geomq-Offset, and Geomq-Time, the origin's timestamp in Unix nanoseconds.
//   - A header block that is too long, grows too much by escaping, or is malformed is moved to the front of the body. A
//     third header, Geomq-Form, indicates this.
//
// When an entry has to be written by publishing, its first header is Nats-Expected-Last-Sequence instead, so that the
// server accepts only the next offset (see Entry.Expecting). A replica may have entries in both forms.
//
// Header blocks are handled as raw bytes to preserve the producer's order and spelling.
//
// All functions are pure and safe for concurrent use.
package entry
