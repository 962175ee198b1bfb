package controllog

import (
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/checkpoint"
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
func (n Recorder) Record(r control.Record) (written <-chan struct{}) {
	r.Region, r.Node, r.At = n.Region, n.Node, time.Now().UTC()
	return n.Writer.Put(r)
}

// Started records that the node has started, and how its previous run ended.
func (n Recorder) Started(version string, before checkpoint.Previous) {
	n.Record(control.Record{
		Kind: control.NodeStarted, Key: string(control.NodeStarted) + "/" + n.Node,
		Text: fmt.Sprintf("node %s started, version %s%s", n.Node, version, lastRun(before)),
	})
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
	case p.SameBoot:
		return "; unclean shutdown: its process crashed"
	}
	return "; unclean shutdown: its machine went down"
}

// Stopped records that the node is shutting down, and waits briefly for the write.
func (n Recorder) Stopped() {
	timer := time.NewTimer(stopRecordTimeout)
	defer timer.Stop()
	select {
	case <-n.Record(control.Record{
		Kind: control.NodeStopped, Key: string(control.NodeStopped) + "/" + n.Node,
		Text: fmt.Sprintf("node %s stopped", n.Node),
	}):
	case <-timer.C:
	}
}

// Kept records that entries were moved to the ledger.
func (n Recorder) Kept(log geo.CommitLog, r geo.Range, entries int, reason string) {
	n.Record(control.Record{
		Kind: control.LedgerAdded, Key: fmt.Sprintf("%s/%s/%s/%d", control.LedgerAdded, log.Stream(), n.Region, r.First), Log: log.Stream(),
		Text: fmt.Sprintf("%d entries of %s (offsets %s) are in the ledger of %s: %s", entries, log, r, n.Region, reason),
	})
}
