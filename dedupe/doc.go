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
// # Copies in consumer groups
//
// Copies have the same ID, subject and body, and were stored in one log by different origins within the [CopyWindow], or
// the log's shorter window. A group skips a copy if a member has acknowledged another, or that one became a dead letter.
//
// A group's position cannot prove that, because it also has the offsets that a start, a reset, a filter, a deletion or retention
// has passed. Regions therefore exchange [Evidence], which is immutable, with each position. Evidence that is lost or late causes
// a duplicate, and never a skip.
//
// # Limits
//
// When in doubt, a Horizon reports an entry as fresh, so it never drops a new message. It misses a duplicate if:
//
//   - the other copy was removed by retention or was never processed;
//   - the key is not a UUIDv7 and the copies were stored further apart than Spread;
//   - a clock's skew is unknown, because no entry has arrived in real time yet or the clock was reset;
//   - the keys of that time do not fit in memory, which Finding.Unsure reports. The keys of one reader take at most
//     80 MB.
//
// Which copy is fresh depends on the read order, so two regions may choose differently.
// A reader cannot wait for an unreachable region, and an earlier copy can always arrive later.
//
// # Why the logs are the state
//
// A producer may retry in another region, and the first copy may arrive hours later, when its region returns. A Horizon
// treats a key as seen if it occurs at an offset that the reader has passed, and rereads the keys of that period when
// it needs them. A reader that saves its offsets atomically with its results thus processes each key once.
//
// A coarse index, which adds a few kilobytes per log to a saved position, maps the times of keys to ranges of offsets,
// so a wrong clock only makes the search more expensive. These alternatives were rejected:
//
//   - A window of recent keys, as in JetStream, misses a copy that arrives two hours late.
//   - A store of all keys on disk can be inconsistent with the logs after a crash.
//   - Keeping all keys in memory is too expensive: two hours at 6,000 messages per second are 43 million keys per
//     reader.
//   - Searching the logs by time needs a bound on clock skew, and rereads that much at every restart.
//
// # Clock skew
//
// For keys without a time, a Clock estimates the skew from when the origin stored an entry and when it arrived. A slow
// clock looks like lag, so it is assumed only if the delay stays constant for a minute. That does not happen while a
// link catches up or falls behind. Readers cannot ask the regions for their time, because they have no connection to
// them and a failed region does not answer. The estimates are not saved with the position, which must be valid in every
// region.
package dedupe
