package controllog

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"geomq/geo/control"
	"geomq/internal/admin/api"
)

// Archive serves recent events and records operations.
type Archive struct {
	Recent   *Recent
	Log      *slog.Logger
	Recorder Recorder
}

// RecordOperation implements apiserver.Backend. Each operation has its own key, so that interrupted ones remain visible.
// Region operations are rare and never expire.
func (a Archive) RecordOperation(r api.OperationRecord) {
	if r.Verb == (api.BackupDoneRequest{}).Verb() { // a state, which must outlast the retention of operations
		completed, _ := json.Marshal(r.Began)
		a.Recorder.Record(control.Record{Kind: control.BackupCompleted, Key: string(control.BackupCompleted), Text: r.Text, Payload: control.Payload(completed)})
		return
	}
	payload, err := json.Marshal(r)
	if err != nil {
		a.Log.Error("could not record an operation", "order", r.String(), "error", err)
		return
	}
	kind := control.OperationRequested
	if first, _, _ := strings.Cut(r.Verb, " "); slices.Contains([]string{"region", "failover", "failback", "drill"}, first) {
		kind = control.RegionOperation
	}
	a.Recorder.Record(control.Record{
		Kind: kind, Key: fmt.Sprintf("%s/%s/%s/%s", kind, r.Region, r.Verb, r.Began.Format(time.RFC3339Nano)), Log: r.Log,
		Text: r.String(), Payload: control.Payload(payload),
	})
}

// LastBackup implements apiserver.Backend.
func (a Archive) LastBackup() (completed time.Time) {
	if r, _ := a.Recorder.Writer.Last(string(control.BackupCompleted)); len(r.Payload) > 0 {
		_ = json.Unmarshal([]byte(r.Payload), &completed) // RecordOperation wrote it
	}
	return completed
}

// Events implements api.ListEvents.
func (a Archive) Events(_ context.Context, after api.EventCursor, limit int) (api.EventPage, error) {
	found, next, more := a.Recent.After(after, limit)
	page := api.EventPage{Events: []api.Event{}, Next: next, More: more}
	for _, e := range found {
		shown := api.Event{
			Region: e.Origin, Offset: e.Offset, Time: e.At, Node: e.Node, Kind: string(e.Kind), Key: e.Key, Log: e.Log, Text: e.Text,
		}
		if hasPublicPayload(e.Kind) {
			shown.Data = json.RawMessage(e.Payload)
		}
		page.Events = append(page.Events, shown)
	}
	return page, nil
}
