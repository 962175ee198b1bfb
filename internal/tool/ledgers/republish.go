package ledgers

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// maxIDsPerOperation limits the IDs in one operation.
const maxIDsPerOperation = 10_000

// entryKey identifies an entry across ledgers. Two ledgers may hold different entries for one position, or the same
// entry under different IDs.
type entryKey struct{ place, digest string }

func entryOf(r api.LedgerRecord) entryKey {
	parts := strings.SplitN(r.ID, "/", 4)
	return entryKey{strings.Join(parts[:min(len(parts), 3)], "/"), r.Digest}
}

// recordKey identifies a record in one ledger.
type recordKey struct {
	Ref
	id string
}

// Plan assigns each entry to one ledger, so that none is published twice.
type Plan struct {
	// from lists the IDs to publish from each ledger.
	from map[Ref][]string
	// records maps each entry to its records, and entries is the inverse.
	records map[entryKey][]api.LedgerRecord
	entries map[recordKey]entryKey
	// notes lists, for each ledger, its entries that were published from another ledger and are not yet marked as
	// republished.
	notes map[Ref][]api.Republished
}

// PlanRepublish picks one ledger for each entry that has not been republished. If ids is empty, it selects all entries.
// The error wraps api.ErrNotFound if no record has one of the IDs.
func PlanRepublish(records []api.LedgerRecord, ids []string) (*Plan, error) {
	p := &Plan{
		from: map[Ref][]string{}, records: map[entryKey][]api.LedgerRecord{},
		entries: map[recordKey]entryKey{}, notes: map[Ref][]api.Republished{},
	}
	var entryKeys []entryKey
	wanted := map[entryKey]bool{}
	for _, r := range records {
		e := entryOf(r)
		if p.records[e] == nil {
			entryKeys = append(entryKeys, e)
		}
		p.records[e] = append(p.records[e], r)
		p.entries[recordKey{RefOf(r), r.ID}] = e
		wanted[e] = wanted[e] || len(ids) == 0 || slices.Contains(ids, r.ID)
	}
	if missing := p.missing(ids); len(missing) > 0 {
		return nil, fmt.Errorf("%w: %s is in no ledger that can be read; see geomq ledger ls", api.ErrNotFound, missing[0])
	}
	for _, e := range entryKeys {
		if wanted[e] {
			p.decide(p.records[e])
		}
	}
	return p, nil
}

// Operations returns the operations that publish the entries. They must run in this order.
func (p *Plan) Operations() (ops []api.Operation) {
	for _, request := range p.requests() {
		ops = append(ops, request)
	}
	return ops
}

func (p *Plan) requests() (all []api.RepublishRequest) {
	for _, ledger := range sortedLedgers(p.from) {
		for chunk := range slices.Chunk(p.from[ledger], maxIDsPerOperation) {
			all = append(all, api.RepublishRequest{Region: ledger.region, Node: ledger.node, IDs: chunk})
		}
	}
	return all
}

// MarkRepublished marks entries as republished in the other ledgers that hold them. outcomes are those of the Operations
// that have succeeded. It also marks the entries that had been published before the Plan was made.
func (p *Plan) MarkRepublished(ctx context.Context, node *apiclient.Client, outcomes []api.Outcome) error {
	requests := p.requests()
	for i, outcome := range outcomes {
		from := Ref{requests[i].Region, requests[i].Node}
		for _, again := range outcome.Again {
			entry := p.entries[recordKey{from, again.ID}]
			p.note(p.records[entry], from, again)
		}
	}
	for _, ledger := range sortedLedgers(p.notes) {
		for chunk := range slices.Chunk(p.notes[ledger], maxIDsPerOperation) {
			mark := api.RepublishRequest{Region: ledger.region, Node: ledger.node, Elsewhere: chunk}
			if _, err := node.Do(ctx, mark, nil); err != nil {
				return fmt.Errorf("the messages were republished, but the ledger of %s could not be updated: %w; run the same command again", ledger, err)
			}
		}
	}
	return nil
}

// decide plans one entry, given all its records.
func (p *Plan) decide(records []api.LedgerRecord) {
	at := slices.IndexFunc(records, func(r api.LedgerRecord) bool { return r.Again != nil })
	if at < 0 {
		by := publisher(records)
		p.from[RefOf(by)] = append(p.from[RefOf(by)], by.ID)
		return
	}
	p.note(records, RefOf(records[at]), *records[at].Again)
}

// note queues an update for every other ledger that holds an entry published from by.
func (p *Plan) note(records []api.LedgerRecord, by Ref, again api.Republished) {
	for _, r := range records {
		if ledger := RefOf(r); ledger != by && r.Again == nil {
			again.ID = r.ID
			p.notes[ledger] = append(p.notes[ledger], again)
		}
	}
}

// publisher returns the record in the entry's origin region, or else in the first region by name.
func publisher(records []api.LedgerRecord) api.LedgerRecord {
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
func (p *Plan) missing(ids []string) []string {
	held := map[string]bool{}
	for at := range p.entries {
		held[at.id] = true
	}
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return held[id] })
}

func sortedLedgers[V any](of map[Ref]V) []Ref {
	return slices.SortedFunc(maps.Keys(of), func(a, b Ref) int { return strings.Compare(a.String(), b.String()) })
}
