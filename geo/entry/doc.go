// Package entry defines the canonical entry: the content of a message in a CommitLog, independent of the region that
// stores it.
//
// Origins and replicas store the same entries. A client that reads a replica directly receives an escaped form, because JetStream
// would act on some headers (drop a repeated Nats-Msg-Id, reject a Nats-TTL, roll up the stream) if the message were stored in a
// stream again. Backups have that form too, and releases up to 0.5.0 stored it. Entry.Stored encodes it, and FromStored decodes it:
//
//   - Each header whose name starts with "nats-" or "geomq-", in any case, gets the prefix "Gq-". A name that is
//     already escaped this way gets another prefix, so decoding is unambiguous.
//   - Two headers are prepended: Geomq-Offset, and Geomq-Time, the origin's timestamp in Unix nanoseconds.
//   - A header block that is too long, grows too much by escaping, or is malformed is moved to the front of the body. A
//     third header, Geomq-Form, indicates this.
//
// In messages that those releases wrote by publishing, the first header is Nats-Expected-Last-Sequence instead of Geomq-Offset
// (see Entry.Expecting). Their backups and data directories may have both forms.
//
// Header blocks are handled as raw bytes to preserve the producer's order and spelling.
//
// All functions are pure and safe for concurrent use.
package entry
