package logdef

import (
	"fmt"
	"maps"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// Updated returns the definition of an existing log with the settings of want, or the conflicts that prevent that. The log keeps its
// state and its placement. A fenced origin stays fenced, and keeps its announced ranges. An open one drops the escaped ranges outside
// its extent, so that new entries are not mistaken for escaped ones.
func Updated(have *server.StreamInfo, want *server.StreamConfig) (next server.StreamConfig, conflicts []string) {
	for _, key := range []string{jsapi.MetaRole, formKey, jsapi.MetaVersion} {
		if is := have.Config.Metadata[key]; is != "" && is != want.Metadata[key] {
			conflicts = append(conflicts, fmt.Sprintf("its %s is %q, not %q", key, is, want.Metadata[key]))
		}
	}
	if len(conflicts) > 0 {
		return next, conflicts
	}
	if IsFenced(&have.Config) {
		return withSettings(have.Config, Fence(*want)), nil
	}
	stored := geo.Range{First: geo.Offset(have.State.FirstSeq), Last: geo.Offset(have.State.LastSeq)}
	next, err := WithRangesCut(withSettings(have.Config, *want), EscapedKey, stored)
	if err != nil {
		return next, []string{err.Error()}
	}
	return next, nil
}

// withSettings returns c with those settings of want that can be updated.
func withSettings(c, want server.StreamConfig) server.StreamConfig {
	c.Subjects = want.Subjects
	c.SubjectTransform = nil // a converted log may have one
	c.MaxAge = want.MaxAge
	c.MaxBytes = want.MaxBytes
	c.MaxMsgs = want.MaxMsgs
	c.MaxMsgSize = want.MaxMsgSize
	c.Duplicates = want.Duplicates
	c.Replicas = want.Replicas
	c.AllowDirect = want.AllowDirect
	c.AllowBatchPublish = true
	c.MaxMsgsPer = want.MaxMsgsPer
	c.AllowRollup = want.AllowRollup

	metadata := map[string]string{}
	maps.Copy(metadata, c.Metadata)
	maps.Copy(metadata, want.Metadata)
	if epochs := c.Metadata[EpochsKey]; epochs != "" { // an existing table is authoritative
		metadata[EpochsKey] = epochs
	}
	c.Metadata = metadata
	return c
}
