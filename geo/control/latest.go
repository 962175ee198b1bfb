package control

import "time"

// Latest holds the last record of each key, and tracks which must be rewritten before retention removes them.
type Latest struct {
	records map[string]kept
}

type kept struct {
	record  Record
	written time.Time
}

// Put stores a record with its write time, and returns the record that it replaces.
func (l *Latest) Put(r Record, written time.Time) (before Record, replaced bool) {
	if l.records == nil {
		l.records = map[string]kept{}
	}
	old, replaced := l.records[r.Key]
	l.records[r.Key] = kept{r, written}
	return old.record, replaced
}

// Of returns the last record of a key.
func (l *Latest) Of(key string) (Record, bool) {
	k, ok := l.records[key]
	return k.record, ok
}

// DeleteFunc removes the records for which del returns true, and returns their keys.
func (l *Latest) DeleteFunc(del func(Record) bool) (keys []string) {
	for key, k := range l.records {
		if del(k.record) {
			delete(l.records, key)
			keys = append(keys, key)
		}
	}
	return keys
}

// All returns the last records of all keys of one kind.
func (l *Latest) All(kind Kind) []Record {
	var all []Record
	for _, k := range l.records {
		if k.record.Kind == kind {
			all = append(all, k.record)
		}
	}
	return all
}

// Due returns the records whose age is at least half the retention.
func (l *Latest) Due(now time.Time, retention time.Duration) []Record {
	var due []Record
	for _, k := range l.records {
		if now.Sub(k.written) >= retention/2 {
			due = append(due, k.record)
		}
	}
	return due
}
