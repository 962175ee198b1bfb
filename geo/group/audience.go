package group

import (
	"bytes"

	"geomq/geo/entry"
)

// The headers with which an operator's republish selects groups. Each has names that are separated by spaces. Other readers of the
// log receive the message whatever they say.
const (
	// OnlyHeader names the groups that receive a message.
	OnlyHeader = audiencePrefix + "Only"
	// ExceptHeader names groups that have processed it already.
	ExceptHeader = audiencePrefix + "Except"

	audiencePrefix = "Geomq-Groups-"
)

// Receives reports whether the group of that name receives a message with this header block.
func Receives(name string, header []byte) bool {
	if !bytes.Contains(header, []byte(audiencePrefix)) {
		return true
	}
	if only := entry.Value(header, OnlyHeader); len(only) > 0 && !lists(only, name) {
		return false
	}
	return !lists(entry.Value(header, ExceptHeader), name)
}

func lists(names []byte, name string) bool {
	for listed := range bytes.FieldsSeq(names) {
		if string(listed) == name {
			return true
		}
	}
	return false
}
