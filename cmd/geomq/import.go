package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/tool/importer"
)

type importFlags struct {
	brokerFlags
	topic    string
	key      string
	stream   string
	onError  string
	ackLog   string
	format   string
	columns  string
	dedupe   bool
	fromLine int
	quiet    bool
	json     bool
}

func newImport(a *app) *cobra.Command {
	var f importFlags
	cmd := &cobra.Command{
		Use:   "import FILE",
		Short: "Publish the objects of a JSON or CSV file exactly once",
		Long: `import publishes every object in FILE ("-" for stdin) to a topic, and waits for
each to be acknowledged. If the broker fails, import waits for it and resends
without creating duplicates.

FILE contains JSON objects: one per line, indented, or in arrays. With --format
csv it contains a header and rows; each row becomes an object with string
values. An unnamed first column, such as the index that pandas writes, is named
column_1. FILE may be UTF-8, or UTF-16 with a byte-order mark, and compressed
with gzip, zstd or bzip2. An object's line number is the line on which it
starts, or the next unused number if an earlier object already has that one.

CSV columns may be separated by commas, semicolons, tabs or "|", and lines may
end with LF, CRLF or CR. Commas are preferred, so give --separator if a file
with another separator has a comma in its header. Remove any title above the
header.

--key names the field that holds the ordering key. Its value, escaped if
necessary, becomes the last token of the subject. If the log is partitioned by a
header, that header is set too.

With --dedupe, importing the same file into the same region again adds nothing.
Give --region, because the default changes when a region is down. Compression
and encoding do not matter, but different line endings or indentation make it a
different file. If the log has the lines under another topic or key, the exit
code is 1.

Malformed lines are reported on stderr with their line numbers. With --on-error
skip (the default) they are counted, and the exit code is 0 unless the file has
no valid line. With --on-error stop the import ends at the first one with exit
code 1, as it does for a truncated file, an unsupported encoding or any other
failure.`,
		Example: `  geomq import events.ndjson.gz --topic orders.created --key page --region us-east
  geomq import sheet.csv --format csv --topic orders.created
  geomq import events.ndjson --topic orders.created --dedupe --on-error stop`,
		Args: arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runImport(cmd.Context(), &f, args[0])
		},
	}
	f.flags(a, cmd)
	return cmd
}

func (f *importFlags) flags(a *app, cmd *cobra.Command) {
	f.brokerFlags.flags(a, cmd)
	cmd.Flags().StringVar(&f.topic, "topic", "", "`TOPIC` to publish to (required)")
	cmd.Flags().StringVar(&f.key, "key", "", "`FIELD` that holds the ordering key; nested fields are written as user.id")
	cmd.Flags().StringVar(&f.stream, "stream", "", "stream to import into (default: the one that stores the topic)")
	cmd.Flags().StringVar(&f.onError, "on-error", "skip", "`POLICY` for malformed lines: skip or stop")
	cmd.Flags().StringVar(&f.ackLog, "ack-log", "", "append \"<line> <offset>\" to `FILE` for every acknowledged line")
	cmd.Flags().StringVar(&f.format, "format", string(importer.JSON), "`FORMAT` of the file: json or csv")
	cmd.Flags().StringVar(&f.columns, "separator", "", "CSV column separator `CHARACTER`; \\t is a tab (default: detected)")
	cmd.Flags().BoolVar(&f.dedupe, "dedupe", false, "skip lines that an earlier import of the same file has published")
	cmd.Flags().IntVar(&f.fromLine, "from-line", 1, "start at this line")
	cmd.Flags().BoolVar(&f.quiet, "quiet", false, "do not print progress or a summary")
	cmd.Flags().BoolVar(&f.json, "json", false, "print the counts as one JSON object")
	ignoreCase(cmd, "format", "on-error")
	a.completeFlag(cmd, "topic", &f.connectionFlags, topicNames)
}

func (a *app) runImport(ctx context.Context, f *importFlags, file string) (err error) {
	if f.topic == "" {
		return usagef("geomq import needs --topic TOPIC, e.g. --topic orders.created")
	}
	separator := []rune(strings.ReplaceAll(f.columns, `\t`, "\t"))
	if len(separator) > 1 {
		return usagef("--separator takes one character, not %q", f.columns)
	}
	cfg := importer.Config{
		Topic: f.topic, Key: f.key, Stream: f.stream, Dedupe: f.dedupe, FromLine: f.fromLine,
		Format: importer.Format(f.format),
		Logger: slog.New(slog.NewTextHandler(a.err, &slog.HandlerOptions{Level: slog.LevelError})),
	}
	if len(separator) == 1 {
		cfg.Separator = separator[0]
	}
	if cfg.OnError, err = importer.ParsePolicy(f.onError); err != nil {
		return usagef("--on-error: %w", err)
	}
	input, err := a.openInput(file)
	if err != nil {
		return err
	}
	defer input.Close()
	cfg.Input = input
	acks, err := openAckLog(f.ackLog)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, acks.Close()) }()
	cfg.AckLog = acks
	to, err := f.resolve(ctx, a)
	if err == nil {
		err = to.drainedError()
	}
	if err != nil {
		return err
	}
	cfg.URL, cfg.Options = to.url, to.options()
	cfg.Find = func(ctx context.Context) (string, error) {
		now, err := f.resolveAgain(ctx, a, to)
		return now.url, err
	}
	return a.transfer(ctx, f, cfg)
}

// openInput opens a file, or returns stdin for "-".
func (a *app) openInput(file string) (io.ReadCloser, error) {
	if file == "-" {
		return io.NopCloser(a.in), nil
	}
	return os.Open(file)
}

// openAckLog opens the log of acknowledged lines for appending. An empty name disables it.
func openAckLog(file string) (io.WriteCloser, error) {
	if file == "" {
		return discard{}, nil
	}
	return os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
}

type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }
func (discard) Close() error                { return nil }

// transfer runs the import, shows its progress and prints the result.
func (a *app) transfer(ctx context.Context, f *importFlags, cfg importer.Config) error {
	bar := newImportBar(a)
	if !f.quiet {
		cfg.Progress = bar.show
	}
	result, err := importer.Run(ctx, cfg)
	bar.clear()
	if importer.IsUsage(err) {
		return &usageError{err}
	}
	a.showFaults(&result)
	if err == nil {
		err = incompleteError(&result)
	}
	if f.json {
		return errors.Join(a.printJSON(importDocument(&result, err)), err)
	}
	if !f.quiet && result.Stream != "" {
		err = errors.Join(err, a.printLines(importSummary(&result)))
	}
	return err
}

// incompleteError returns an error if an import that ran to its end did not import what the user wanted.
func incompleteError(r *importer.Result) error {
	switch skipped := r.SkippedLines(); {
	case r.Truncated():
		return fmt.Errorf("the file is truncated at line %d: nothing after it was imported", r.NextLine-1)
	case r.Moved != nil:
		return fmt.Errorf(`%s has lines of this file under another topic or key, from an earlier import: line %d as %s, not %s.
--dedupe does not publish them again. To have them under both subjects, import without --dedupe. To have them
under the new one only, delete them first (geomq log purge, geomq log delete), and import again after the
log's dedupe_window has passed`, r.Stream, r.Moved.Line, r.Moved.Is, r.Moved.Wanted)
	case skipped == 0 || r.Acknowledged() > 0:
		return nil
	case r.Skipped[importer.NotAnObject] == skipped:
		return errors.New("nothing in the file is a JSON object; if it is a table, save it as CSV and add --format csv")
	case r.Skipped[importer.NoRow] == skipped:
		return errors.New("no row matches the header; if the file begins with a title, remove the lines above the column names")
	}
	return errors.New("nothing in the file could be imported")
}

// showFaults lists malformed lines on stderr.
func (a *app) showFaults(r *importer.Result) {
	for _, fault := range r.Faults {
		a.notice("%s", term.Clean(fault.String()))
	}
	if more := r.SkippedLines() - len(r.Faults); more > 0 {
		a.notice("and %s more", plural(more, "malformed line"))
	}
}

// importSummary is e.g. "39,244 lines: 39,240 published, 4 skipped (3 no key, 1
// not a JSON object)".
func importSummary(r *importer.Result) []string {
	parts := []string{fmt.Sprintf("%s published into %s", thousands(r.Published), r.Stream)}
	if r.FirstOffset > 0 {
		parts[0] += fmt.Sprintf(" (offsets %s to %s)", thousands(int(r.FirstOffset)), thousands(int(r.LastOffset)))
	}
	if r.AlreadyThere > 0 {
		parts = append(parts, thousands(r.AlreadyThere)+" already there")
	}
	if r.Blank > 0 {
		parts = append(parts, thousands(r.Blank)+" blank")
	}
	if n := r.SkippedLines(); n > 0 {
		parts = append(parts, fmt.Sprintf("%s skipped (%s)", thousands(n), strings.Join(causes(r), ", ")))
	}
	lines := []string{fmt.Sprintf("%s in %s: %s", plural(r.Lines, "line"), seconds(r.Elapsed), strings.Join(parts, ", "))}
	if r.Resent > 0 {
		lines = append(lines, fmt.Sprintf("%s resent after an error, %s of them deduplicated by the log", plural(r.Resent, "line"), thousands(r.Recognised)))
	}
	if r.Reordered > 0 {
		lines = append(lines, fmt.Sprintf("%s stored after a later line with the same subject", plural(r.Reordered, "line")))
	}
	return lines
}
