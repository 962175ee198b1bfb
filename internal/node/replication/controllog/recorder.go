package controllog

import (
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/checkpoint"
)

// stopRecordTimeout limits the wait for the shutdown record.
const stopRecordTimeout = 2 * time.Second

// Recorder writes a node's events to its region's control log.
type Recorder struct {
	Region geo.Region
	Node   string
	Writer *Writer
}

// Record writes r with the node's name and the current time.
func (rec Recorder) Record(r control.Record) (written <-chan struct{}) {
	r.Region = rec.Region
	r.Node = rec.Node
	r.At = time.Now().UTC()
	return rec.Writer.Put(r)
}

// Started records that the node has started, and how its previous run ended. features announces what its
// release supports.
func (rec Recorder) Started(version string, before checkpoint.Previous, features control.Payload) {
	rec.Record(control.Record{
		Kind: control.NodeStarted, Key: string(control.NodeStarted) + "/" + rec.Node,
		Text: fmt.Sprintf("node %s started, version %s%s", rec.Node, version, lastRun(before)), Payload: features,
	})
	if before.SyncFailed { // the previous run could not write this event
		rec.EngineFailing(fmt.Sprintf("the disk of node %s failed to sync written data; check the volume and the kernel log", rec.Node))
	}
}

// EngineFailing records why the node has restarted its broker, or one of its shards.
func (rec Recorder) EngineFailing(why string) {
	rec.Record(control.Record{Kind: control.EngineFailing, Key: string(control.EngineFailing) + "/" + rec.Node, Text: why})
}

// FilesRepaired records that the node has repaired damaged files at its start. The node's log output has all findings.
func (rec Recorder) FilesRepaired(findings []string) {
	text := fmt.Sprintf("on node %s, %s", rec.Node, findings[0])
	if len(findings) > 1 {
		text += fmt.Sprintf("; its log output lists all %d repairs", len(findings))
	}
	rec.Record(control.Record{Kind: control.FileRepaired, Key: string(control.FileRepaired) + "/" + rec.Node, Text: text})
}

// FileRepaired implements integrity.Events.
func (rec Recorder) FileRepaired(key, text string, lost bool) (written <-chan struct{}) {
	r := control.Record{Kind: control.FileRepaired, Key: fmt.Sprintf("%s/%s/%s", control.FileRepaired, rec.Node, key), Text: fmt.Sprintf("on node %s, %s", rec.Node, text)}
	if lost {
		r.Payload = control.PossibleLoss
	}
	return rec.Record(r)
}

// lastRun describes anything unusual about the previous run, or returns "".
func lastRun(p checkpoint.Previous) string {
	switch {
	case p.Missing:
		return ", with a new data directory"
	case p.Restored:
		return ", with a copied data directory"
	case p.Clean:
		return ""
	case p.SyncFailed:
		return "; unclean shutdown: its disk failed to sync written data"
	case p.SameMount:
		return "; unclean shutdown: its process crashed"
	case p.SameBoot:
		return "; unclean shutdown: its process crashed, and its volume may have been mounted again"
	}
	return "; unclean shutdown: its machine went down"
}

// Stopped records that the node is shutting down, and waits briefly for the write.
func (rec Recorder) Stopped() {
	timer := time.NewTimer(stopRecordTimeout)
	defer timer.Stop()
	select {
	case <-rec.Record(control.Record{
		Kind: control.NodeStopped, Key: string(control.NodeStopped) + "/" + rec.Node,
		Text: fmt.Sprintf("node %s stopped", rec.Node),
	}):
	case <-timer.C:
	}
}

// LedgerAdded records that entries were moved to the ledger.
func (rec Recorder) LedgerAdded(log geo.CommitLog, r geo.Range, entries int, reason string) {
	rec.Record(control.Record{
		Kind: control.LedgerAdded, Key: fmt.Sprintf("%s/%s/%s/%d", control.LedgerAdded, log.Stream(), rec.Region, r.First), Log: log.Stream(),
		Text: fmt.Sprintf("%d entries of %s (offsets %s) are in the ledger of %s: %s", entries, log, r, rec.Region, reason),
	})
}
