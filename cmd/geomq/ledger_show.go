package main

import (
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
	"geomq/internal/tool/ledgers"
)

const maxShownBody = 4 << 10

func newLedgerShow(a *app) *cobra.Command {
	var w connectionFlags
	var region string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "Show one orphaned message with its header and body",
		Long: `show prints the ledger record ID, from "geomq ledger ls", with the whole
message. If several ledgers hold it, the first region in alphabetical order is
used, unless --region selects one. With --json, the header and body are
base64-encoded.`,
		Example: `  geomq ledger show ORDERS@us-east/1/42
  geomq ledger show ORDERS@us-east/1/42 --json | jq -r .entry.body | base64 -d`,
		Args: arguments("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := ledgerIDs(args); err != nil {
				return err
			}
			d, err := a.find(cmd.Context(), w)
			if err != nil {
				return err
			}
			set, err := locateLedgers(cmd.Context(), d, region)
			if err != nil {
				return err
			}
			entry, err := set.Find(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if asJSON {
				return a.printJSON(entry)
			}
			return a.printLines(ledgerDetails(a.out, &entry))
		},
	}
	w.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "look in the ledgers of `REGION` only")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object")
	a.completeFlag(cmd, "region", &w, regionNames)
	return cmd
}

func ledgerDetails(out term.Output, e *api.LedgerEntry) []string {
	s := newDetailView(out)
	s.title(term.Strong, "%s in the ledger of %s", e.ID, ledgers.RefOf(e.LedgerRecord))
	s.pair("position", "offset %s of %s, epoch %d", term.Count(e.Offset), e.Log, e.Epoch)
	s.pair("found", "%s", formatTime(e.Found))
	s.pair("reason", "%s", e.Reason)
	s.pair("written", "%s", formatTime(e.Time))
	s.pair("subject", "%s", e.Subject)
	s.pair("key", "%s", e.Key)
	if e.Again == nil {
		s.pair("republished", "no; use: geomq ledger republish %s", e.ID)
	} else {
		s.pair("republished", "%s as %s", formatTime(e.Again.At), e.Again.As)
	}
	s.pair("header", "%s", bytesText(e.Entry.Header))
	s.pair("body", "%s", bytesText(e.Entry.Body))
	s.pair("body size", "%s", term.Bytes(uint64(len(e.Entry.Body))))
	s.pair("digest", "%s", e.Entry.Digest)
	return s.end()
}

// bytesText formats data for display, truncated, and quoted if it is not valid UTF-8.
func bytesText(data []byte) string {
	more := ""
	if len(data) > maxShownBody {
		data, more = data[:maxShownBody], "…"
	}
	if utf8.Valid(data) {
		return string(data) + more
	}
	return strconv.Quote(string(data)) + more
}

// formatTime formats t to the second, or returns None if it is zero.
func formatTime(t time.Time) string {
	if t.IsZero() {
		return term.None
	}
	return t.UTC().Format(time.RFC3339)
}
