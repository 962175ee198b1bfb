package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/cmd/geomq/internal/term"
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
			entry, err := findLedgerEntry(cmd.Context(), d, region, args[0])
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

// findLedgerEntry searches the regions' ledgers in turn.
func findLedgerEntry(ctx context.Context, d *deployment, region, id string) (admin.LedgerEntry, error) {
	regions, err := locateLedgers(ctx, d, region)
	if err != nil {
		return admin.LedgerEntry{}, err
	}
	var unreachable []string
	for _, s := range regions {
		var found *admin.LedgerEntry
		unread, err := s.read(func(node string) (own bool, err error) {
			if found != nil {
				return false, nil
			}
			entry, err := queryAny(ctx, d, func(n *admin.Client) (admin.LedgerEntry, error) { return n.LedgerEntry(ctx, s.region, node, id) })
			if errors.Is(err, admin.ErrNotFound) { // another node may have it
				page, err := queryAny(ctx, d, func(n *admin.Client) (admin.LedgerPage, error) {
					return n.Ledger(ctx, s.region, admin.LedgerQuery{Node: node, Limit: 1})
				})
				return page.Node != "", err
			}
			if err == nil {
				found = &entry
			}
			return false, err
		})
		switch {
		case found != nil:
			return *found, nil
		case errors.Is(err, admin.ErrNotReady):
			unreachable = append(unreachable, fmt.Sprintf("the ledger of %s is not shown: %v", s.region, err))
		case err != nil:
			return admin.LedgerEntry{}, err
		}
		unreachable = append(unreachable, unread...)
	}
	if len(unreachable) > 0 {
		return admin.LedgerEntry{}, fmt.Errorf("%w: %s is in no ledger that can be read; %s", admin.ErrNotReady, id, strings.Join(unreachable, "; "))
	}
	return admin.LedgerEntry{}, fmt.Errorf("%w: %s is in no ledger; see geomq ledger ls", admin.ErrNotFound, id)
}

func ledgerDetails(out term.Output, e *admin.LedgerEntry) []string {
	s := newDetailView(out)
	s.title(term.Strong, "%s in the ledger of %s", e.ID, ledgerRefOf(e.LedgerRecord))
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
