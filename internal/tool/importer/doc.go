// Package importer publishes the objects of a JSON or CSV file to a log exactly once.
//
// In this package, "line" means one object, even if objects span or share lines. Its number is that of the line on
// which it starts, or the next unused number if that one is taken.
//
// # Formats
//
// The input is UTF-8, or UTF-16 with a byte-order mark, and may be compressed with gzip, zstd or bzip2. An unpaired
// surrogate of UTF-16 becomes U+FFFD.
//
// JSON objects may be one per line, indented, or in arrays, also mixed in one file. An object that is nested in a
// malformed value is reported and not published.
//
// In CSV, a quote in an unquoted field is kept as text, and a line break within quotes is kept as it is.
// Spaces before an opening quote or after a closing quote are dropped. A row with text after a closing quote, a row with
// the wrong number of fields, and a repeated header are reported and not published.
//
// Lines of CSV end with LF or CRLF, or with CR if the header does. A line such as "sep=;" above the header declares the
// separator, and Config.Separator overrides it only if the header is otherwise invalid. Without either, the separator is
// a comma if any row in the first MiB then matches the header. Otherwise it is the one of semicolon, tab and "|" with
// which at least half of the first 100 rows match.
//
// A header with one column is taken for a title if one of the next 100 rows has more, and nothing is published. A slow
// stream therefore waits for 100 rows if it has one column, CR line endings, or a detected separator other than a comma.
// Without Config.Separator, a line above rows that form a table with another separator is refused too.
//
// # Guarantees
//
// Every line that is reported as acknowledged is in the log. Each line has a Nats-Msg-Id, so the log discards a resent
// line within its duplicate window. If an outage may have lasted longer than half that window, the log is searched for
// the unacknowledged lines before they are resent. A successful run therefore stores each line exactly once, even
// across broker restarts.
//
// With Config.Dedupe, IDs are derived from the file's content and the line number, and the log is searched for them
// first. Importing the same file again adds nothing, no matter how much later, how it is compressed, or whether it is
// UTF-8 (with or without a byte-order mark) or UTF-16. Any other change, including to line endings, makes it a
// different file. IDs do not depend on the topic or key, so a file can be imported into a log only once; under another
// topic it adds nothing, and Result.Moved reports that. Without Dedupe, IDs are unique to the run, and a second run
// adds every line again.
//
// A log with several queues deduplicates within each queue only. Lines with a key always go to the same queue. For
// lines without one, the log is searched before a line with an unknown outcome is resent; a line that the broker stores
// after that search may be stored twice.
//
// Through a gateway, the topic may be routed to another region's log during a run. Unacknowledged lines are then
// searched for in that region's replica of the previous log. Lines that had not been replicated end up in both logs
// with the same ID, and groups and views deliver them once.
//
// Lines with the same subject keep the order of the file, unless the log rejects a line (under load, or during a leader
// change) and accepts a later one that was already in flight. Such lines are counted in Result.Reordered. A
// Config.Window of 1 prevents this.
//
// # Design
//
// One goroutine reads, splits and validates lines, and another receives acknowledgements. The goroutine that called Run
// owns everything else: the lines in flight (flight, a pure data structure) and the retry logic (recovery, a pure state
// machine). After any failure it stops sending, waits for outstanding replies, sends one line as a probe, and resumes
// at the first unacknowledged line. Publishing connections never reconnect automatically, so lines lost with a
// connection are always resent before new ones.
//
// Lines that wait together travel in batches (package logbatch), unless the region runs 0.5.0 or the stream is not a log.
//
// # Failure
//
// Run waits up to Config.Patience for an unavailable broker. It then returns a *Stopped, which has the number of
// acknowledged lines and the line to resume from. A malformed line is skipped and reported, or ends the run, depending
// on Config.OnError. Another encoding, or a file that is not text, always ends the run, because the other lines would
// fail too.
//
// # Concurrency
//
// Runs may execute concurrently, each with its own Input. Callbacks are called synchronously on the goroutine that
// called Run.
//
// # Testing
//
// The package needs a NATS server with JetStream and a stream that stores the topic. Config.OnAck and Config.AckLog
// record exactly which lines were acknowledged.
package importer
