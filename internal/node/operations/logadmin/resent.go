package logadmin

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// maxResendScan limits the entries per queue that are searched for resent messages. Producers resend within seconds.
const maxResendScan = 100_000

// findResent returns, by ledger ID, the entries that producers resent with the same Nats-Msg-Id, as they do when a
// master fails before replying. The broker deduplicates only within its window. Entries of other regions' logs are not
// searched.
func (svc *Service) findResent(ctx context.Context, from ledgerStore, ids []string) (map[string]api.Republished, error) {
	type logEpoch struct {
		log   geo.LogName
		epoch uint64
	}
	lost := map[logEpoch]map[string]string{} // ledger IDs by key
	for _, id := range ids {
		r, err := from.Show(ctx, id)
		if err != nil {
			return nil, err
		}
		if r.Log.Origin != svc.Config.Region || len(entry.Value(r.Entry.Header, entry.MessageID)) == 0 {
			continue
		}
		of := logEpoch{r.Log.Log, r.Epoch}
		if lost[of] == nil {
			lost[of] = map[string]string{}
		}
		lost[of][r.Key()] = id
	}
	found := map[string]api.Republished{}
	for of, keys := range lost {
		for _, log := range svc.Workers.Logs() {
			if !log.IsOwn() || log.ID.Log != of.log {
				continue
			}
			if err := svc.seek(ctx, log.ID, of.epoch, keys, found); err != nil {
				return nil, fmt.Errorf("search %s for resent messages: %w", log.ID, err)
			}
		}
	}
	return found, nil
}

// seek searches a log for keys after the end of an epoch.
func (svc *Service) seek(ctx context.Context, log geo.CommitLog, epoch uint64, keys map[string]string, found map[string]api.Republished) error {
	held, err := svc.Store.Lookup(ctx, log)
	if err != nil {
		return err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	after := geo.Range{First: extent.Last + 1, Last: extent.Last}
	for _, e := range extent.Epochs {
		if e.Number > epoch {
			after.First = min(after.First, e.First)
		}
	}
	read := 0
	for e, err := range logs.Entries(ctx, held, after) {
		if err != nil {
			return err
		}
		if id, ok := keys[string(entry.Value(e.Header, entry.MessageID))]; ok {
			as := fmt.Sprintf("%s/%d/%d", log, extent.Epochs.At(e.Offset), e.Offset)
			found[id] = api.Republished{ID: id, As: as, At: time.Now(), Duplicate: true}
		}
		read++
		if read == maxResendScan {
			break
		}
	}
	return nil
}
