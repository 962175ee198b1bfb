package logs

import (
	"fmt"
	"strings"

	"geomq/geo"
	"geomq/geo/control"
)

// Removal is the way in which entries were removed from a log, according to a control record.
type Removal int

const (
	// NotRemoved stands for the records of other kinds than control.LogDeleted.
	NotRemoved Removal = iota
	// Deleted entries are identified by the log's deletion journal, not by the record.
	Deleted
	// Purged means that an operator removed all entries through the record's offset.
	Purged
	// Lost means that no region has some entries, of which the last is at the record's offset.
	Lost
)

// RemovalOf decodes a control record. Only its key distinguishes a purge from a loss.
func RemovalOf(r control.Record) Removal {
	switch {
	case r.Kind != control.LogDeleted:
		return NotRemoved
	case r.Offset == 0:
		return Deleted
	case strings.HasSuffix(r.Key, purgeSuffix(r.Offset)):
		return Purged
	}
	return Lost
}

// PurgeRecord returns the record of a purge of all entries through an offset.
func (l *Log) PurgeRecord(through geo.Offset, text string) control.Record {
	key := l.Key(control.LogDeleted) + purgeSuffix(through)
	return control.Record{Kind: control.LogDeleted, Key: key, Log: l.ID.Stream(), Offset: through, Text: text}
}

// purgeSuffix ends the key of a purge. Other releases read it too, so it must not change.
func purgeSuffix(through geo.Offset) string { return fmt.Sprintf("/before/%d", through+1) }
