package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/geo"
)

const (
	// maxIDsPerOperation limits the IDs in one operation, and maxRepublish the records that one command reads from a
	// ledger.
	maxIDsPerOperation = 10_000
	maxRepublish       = 1_000_000
)

func newRepublish(a *app) *cobra.Command {
	var f operationFlags
	var region, log string
	cmd := &cobra.Command{
		Use:   "republish [ID...]",
		Short: "Republish orphaned messages, each at most once",
		Long: `republish publishes messages from a ledger, with their original keys, to the log
of the same name in the ledger's region. For example, a message of
ORDERS@us-east in the ledger of eu-west goes to ORDERS@eu-west, and is
replicated from there. A message that is in several ledgers is published from
only one, preferably its origin's. Messages that were already republished are
skipped, and so are messages of the region's own log that a producer has resent
with the same Nats-Msg-Id.

Select messages by ID ("geomq ledger ls"), or use --log for all messages of a
CommitLog that have not been republished.` + operationHelp,
		Example: `  geomq ledger republish ORDERS@us-east/1/42
  geomq ledger republish --log ORDERS@us-east --dry-run
  geomq ledger republish --log ORDERS@us-east --region eu-west --yes`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, ids []string) error {
			if (len(ids) == 0) == (log == "") {
				return usagef("geomq ledger republish needs either IDs or --log LOG")
			}
			if err := ledgerIDs(ids); err != nil {
				return err
			}
			if log != "" {
				if _, err := parseCommitLogArg(log); err != nil {
					return err
				}
			}
			return a.republish(cmd.Context(), &f, region, log, ids)
		},
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "only from the ledgers of `REGION`")
	cmd.Flags().StringVar(&log, "log", "", "all messages of the CommitLog `LOG` that have not been republished")
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	a.completeFlag(cmd, "log", &f.connectionFlags, streamNames)
	return cmd
}

func (a *app) republish(ctx context.Context, f *operationFlags, region, log string, ids []string) error {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	found, err := readLedgers(ctx, d, region, admin.LedgerQuery{Stream: log}, maxRepublish)
	if err != nil {
		return err
	}
	for _, p := range found.Problems {
		a.notice("! %s", p)
	}
	c := planRepublish(found.Records, ids)
	if missing := c.missing(ids); len(missing) > 0 {
		return fmt.Errorf("%w: %s is in no ledger that can be read; see geomq ledger ls", admin.ErrNotFound, missing[0])
	}
	var ops []admin.Operation
	var from []ledgerRef // the ledger of each operation
	for _, s := range sortedLedgers(c.from) {
		for chunk := range slices.Chunk(c.from[s], maxIDsPerOperation) {
			from = append(from, s)
			ops = append(ops, admin.RepublishRequest{Region: s.region, Node: s.node, IDs: chunk})
		}
	}
	outcomes, err := a.executeAny(ctx, d, f, ops)
	if f.dryRun {
		return err
	}
	for i, o := range outcomes {
		c.published(from[i], o)
	}
	return errors.Join(err, markRepublished(ctx, d, c.notes))
}

// executeAny is like execute but accepts an empty list.
func (a *app) executeAny(ctx context.Context, d *deployment, f *operationFlags, ops []admin.Operation) ([]admin.Outcome, error) {
	switch {
	case len(ops) > 0:
		return a.execute(ctx, d, f, ops...)
	case f.json:
		return nil, a.printOutcomes(f, nil)
	}
	return nil, a.printLines([]string{"nothing to do: the ledgers that could be read have no messages left to republish"})
}

// entryKey identifies an entry across ledgers. Two ledgers may hold different entries for one position, or the same
// entry under different IDs.
type entryKey struct{ place, digest string }

func entryOf(r admin.LedgerRecord) entryKey {
	parts := strings.SplitN(r.ID, "/", 4)
	return entryKey{strings.Join(parts[:min(len(parts), 3)], "/"), r.Digest}
}

// recordKey identifies a record in one ledger.
type recordKey struct {
	ledgerRef
	id string
}

// republishPlan assigns each entry to one ledger, so that none is published twice.
type republishPlan struct {
	// from lists the IDs to publish from each ledger.
	from map[ledgerRef][]string
	// records maps each entry to its records, and entries is the inverse.
	records map[entryKey][]admin.LedgerRecord
	entries map[recordKey]entryKey
	// notes lists, for each ledger, its entries that were published from another ledger and are not yet marked as
	// republished.
	notes map[ledgerRef][]admin.Republished
}

// planRepublish picks one ledger for each entry that has not been republished. If ids is empty, it selects all entries.
func planRepublish(records []admin.LedgerRecord, ids []string) republishPlan {
	c := republishPlan{
		from: map[ledgerRef][]string{}, records: map[entryKey][]admin.LedgerRecord{},
		entries: map[recordKey]entryKey{}, notes: map[ledgerRef][]admin.Republished{},
	}
	var entryKeys []entryKey
	wanted := map[entryKey]bool{}
	for _, r := range records {
		e := entryOf(r)
		if c.records[e] == nil {
			entryKeys = append(entryKeys, e)
		}
		c.records[e] = append(c.records[e], r)
		c.entries[recordKey{ledgerRefOf(r), r.ID}] = e
		wanted[e] = wanted[e] || len(ids) == 0 || slices.Contains(ids, r.ID)
	}
	for _, e := range entryKeys {
		if wanted[e] {
			c.decide(c.records[e])
		}
	}
	return c
}

// decide plans one entry, given all its records.
func (p *republishPlan) decide(records []admin.LedgerRecord) {
	at := slices.IndexFunc(records, func(r admin.LedgerRecord) bool { return r.Again != nil })
	if at < 0 {
		by := publisher(records)
		p.from[ledgerRefOf(by)] = append(p.from[ledgerRefOf(by)], by.ID)
		return
	}
	p.note(records, ledgerRefOf(records[at]), *records[at].Again)
}

// note queues an update for every other ledger that holds an entry published from by.
func (p *republishPlan) note(records []admin.LedgerRecord, by ledgerRef, again admin.Republished) {
	for _, r := range records {
		if s := ledgerRefOf(r); s != by && r.Again == nil {
			again.ID = r.ID
			p.notes[s] = append(p.notes[s], again)
		}
	}
}

// published records the outcome of the operation on one ledger.
func (p *republishPlan) published(from ledgerRef, o admin.Outcome) {
	for _, again := range o.Again {
		p.note(p.records[p.entries[recordKey{from, again.ID}]], from, again)
	}
}

// publisher returns the record in the entry's origin region, or else in the first region by name.
func publisher(records []admin.LedgerRecord) admin.LedgerRecord {
	first := records[0]
	for _, r := range records {
		if log, err := geo.ParseCommitLog(r.Log); err == nil && log.Origin == r.Region {
			return r
		}
		if r.Region < first.Region {
			first = r
		}
	}
	return first
}

// missing returns the IDs that are in no ledger.
func (p *republishPlan) missing(ids []string) []string {
	held := map[string]bool{}
	for at := range p.entries {
		held[at.id] = true
	}
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return held[id] })
}

// markRepublished marks entries as republished in the other ledgers that hold them.
func markRepublished(ctx context.Context, d *deployment, notes map[ledgerRef][]admin.Republished) error {
	for _, s := range sortedLedgers(notes) {
		for chunk := range slices.Chunk(notes[s], maxIDsPerOperation) {
			if _, err := d.node.Do(ctx, admin.RepublishRequest{Region: s.region, Node: s.node, Elsewhere: chunk}, nil); err != nil {
				return fmt.Errorf("the messages were republished, but the ledger of %s could not be updated: %w; run the same command again", s, err)
			}
		}
	}
	return nil
}

func sortedLedgers[V any](of map[ledgerRef]V) []ledgerRef {
	return slices.SortedFunc(maps.Keys(of), func(a, b ledgerRef) int { return strings.Compare(a.String(), b.String()) })
}
