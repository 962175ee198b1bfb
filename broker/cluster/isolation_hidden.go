package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
)

// The gate keeps this broker's clients out of a queue until it is recovered. But clients of other brokers could write
// to a queue that only this broker stores as soon as its server starts, which is too early after a power failure.
//
// A server therefore does not advertise the entrances that were open when its predecessor stopped, and remote clients
// get "no responders". The hidden set cannot change while the server runs, because reloading its options drops
// mappings. Instead each queue has two entrances (package streams) and is reopened at the one that is not hidden.
//
// If the disk was lost or is outdated, only the cluster knows which entrances were open. It recreates those queues on
// the server immediately, empty and open. The first server in such a directory therefore hides all entrances until the
// queues exist. Their configurations then determine what the next server hides.

// Hide modifies opts so that the next server does not advertise the entrances that were open. After Started, Hides
// reports them.
func (i *Isolation) Hide(opts *server.Options) (err error) {
	if i.cfg.Standalone {
		return nil
	}
	i.next, err = i.hide(opts)
	return err
}

func (i *Isolation) hide(opts *server.Options) ([]string, error) {
	if len(i.subjects) > 0 {
		opts.Cluster.Permissions = &server.RoutePermissions{
			Import: &server.SubjectPermission{Deny: i.subjects}, Export: &server.SubjectPermission{Deny: i.subjects},
		}
		return i.subjects, nil
	}
	dirs, err := os.ReadDir(datadir.Streams(i.cfg.Data))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("look for queues that were open: %w", err)
	}
	var hidden []string
	for _, dir := range dirs {
		meta, err := os.ReadFile(filepath.Join(datadir.Streams(i.cfg.Data), dir.Name(), server.JetStreamMetaFile))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("look for queues that were open: %w", err)
		}
		var c server.FileStreamInfo
		if json.Unmarshal(meta, &c) == nil && c.Replicas <= 1 && c.Metadata[streams.SpreadKey] != "" && len(c.Subjects) > 0 && !streams.IsFenced(&c.StreamConfig) {
			hidden = append(hidden, streams.EntrancePrefix(c.Subjects[0])+">")
		}
	}
	if len(hidden) > 0 {
		opts.Cluster.Permissions = &server.RoutePermissions{Import: &server.SubjectPermission{Deny: hidden}}
	}
	return hidden, nil
}

// Started records that the server configured by Hide is now the current one.
func (i *Isolation) Started() {
	now := i.next
	i.hidden.Store(&now)
}

// Hides reports whether a queue's subject is hidden from the cluster.
func (i *Isolation) Hides(subject string) bool {
	hidden := i.hidden.Load()
	return hidden != nil && slices.Contains(*hidden, streams.EntrancePrefix(subject)+">")
}
