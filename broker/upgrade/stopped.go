package upgrade

import (
	"context"
	"fmt"

	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/upgrade/filestore"
	"geomq/geo"
)

// OldStreams returns the names of the logs, views, seals and journals that an earlier release has stored in a data directory.
func OldStreams(data string) (names []string, _ error) {
	old, err := oldStreams(data)
	for _, dir := range old {
		names = append(names, dir.Name())
	}
	return names, err
}

// ScanOld reads all files of one of the OldStreams, and changes none. No broker may run in the directory.
func ScanOld(ctx context.Context, data, stream string) (filestore.Meta, *filestore.Files, error) {
	dir := datadir.Stream(data, stream)
	id, notLog := geo.ParseLogOrView(stream)
	meta := filestore.Meta{Config: logstore.AuxiliaryConfig(stream)}
	if notLog == nil {
		var err error
		if meta, err = filestore.ReadMeta(dir, spareOf(data, stream)); err != nil {
			return meta, nil, fmt.Errorf("read the configuration of %s: %w", stream, err)
		}
	}
	files, err := filestore.Scan(ctx, dir, notLog != nil || id.Compacted(), func(int64) {})
	if err != nil {
		return meta, nil, fmt.Errorf("read stream %s: %w", stream, err)
	}
	return meta, files, nil
}
