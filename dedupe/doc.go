// Package dedupe detects duplicate entries.
//
// Every entry has an idempotency key: its Nats-Msg-Id, or else its position "<log>/<epoch>/<offset>". The package
// distinguishes the reasons why a key can appear twice:
//
//   - A resend: a link delivers an entry again at the same offset. A replica must not store it twice.
//   - A repeat within a log: a producer retried after JetStream's duplicate window expired. The message has two offsets
//     at the origin, and therefore at every replica.
//   - A repeat across logs: a producer lost its acknowledgement and retried in another region.
//
// Recent remembers the newest entries of one CommitLog, and reports when an entry is too old to classify. It is the
// first of two safeguards; the second is the expected sequence on every append to a replica.
//
// Horizon deduplicates across all origins' logs, for readers that want each key once. Its caller reads any entries that
// it needs again.
//
// Neither type uses a clock or does I/O, and neither is safe for concurrent use.
//
// # Limits
//
// When in doubt, a Horizon reports an entry as fresh, so it never drops a new message. It misses a duplicate if:
//
//   - the other copy was removed by retention or was never processed;
//   - the key is not a UUIDv7 and the copies were stored further apart than Spread;
//   - a clock's skew is unknown, because no entry has arrived in real time yet or the clock was reset;
//   - the keys of that time do not fit in memory, which Finding.Unsure reports.
//
// Which copy is fresh depends on the read order, so two regions may choose differently. See docs/design/keys.md.
package dedupe
