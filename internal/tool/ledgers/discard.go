package ledgers

import (
	"slices"
	"time"

	"geomq/internal/admin/api"
)

// PlanDiscard returns the operations that close the open records of the selected entries in all ledgers, without a publish. It
// selects entries as PlanRepublish does.
func PlanDiscard(records []api.LedgerRecord, ids []string, now time.Time) (ops []api.Operation, err error) {
	p, err := PlanRepublish(records, ids)
	if err != nil {
		return nil, err
	}
	selected := map[entryKey]bool{}
	for _, r := range records {
		if len(ids) == 0 || slices.Contains(ids, r.ID) {
			selected[entryOf(r)] = true
		}
	}
	marks := map[Ref][]api.Republished{}
	for _, r := range records {
		ledger := RefOf(r)
		if r.Again == nil && selected[p.entries[recordKey{ledger, r.ID}]] {
			marks[ledger] = append(marks[ledger], api.Republished{ID: r.ID, As: api.OrphanDiscarded, At: now})
		}
	}
	for _, ledger := range sortedLedgers(marks) {
		for chunk := range slices.Chunk(marks[ledger], maxIDsPerOperation) {
			ops = append(ops, api.RepublishRequest{Region: ledger.region, Node: ledger.node, Elsewhere: chunk})
		}
	}
	return ops, nil
}
