package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/broker/log/storage"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/saved"
)

// withSealsByLog replaces a cluster's shared seal stream in names by a stream for each log. The result may have duplicates.
func withSealsByLog(names []string) []string {
	at := slices.Index(names, jsapi.SharedSeals)
	if at < 0 {
		return names
	}
	names = slices.Delete(names, at, at+1)
	for _, name := range names {
		if log, err := geo.ParseCommitLog(name); err == nil {
			names = append(names, SealsOf(log))
		}
	}
	return names
}

// sharedSeals is a log's part of the shared seal stream.
type sharedSeals struct {
	*storage.SealExport
	created     time.Time
	averageSize uint64
}

// findSharedSeals returns ErrNoStream unless name stands for a log's seals in the shared stream.
func findSharedSeals(ctx context.Context, a *Archives, team, name string) (*sharedSeals, error) {
	stream, isSeals := strings.CutPrefix(name, jsapi.SealsPrefix)
	log, err := geo.ParseCommitLog(stream)
	notFound := fmt.Errorf("%w: %s", ErrNoStream, name)
	if team != "" || !isSeals || err != nil || !a.API.Assigned(jsapi.SharedSeals) {
		return nil, notFound
	}
	if dedicated, err := a.Seals.Dedicated(ctx, log); dedicated || err != nil {
		return nil, cmp.Or(err, notFound)
	}
	info, err := a.API.Current(ctx, jsapi.SharedSeals)
	if err != nil {
		return nil, fmt.Errorf("get info of stream %s: %w", jsapi.SharedSeals, err)
	}
	local, err := a.awaitOffset(ctx, "", jsapi.SharedSeals, geo.Offset(info.State.LastSeq))
	if err != nil {
		return nil, err
	}
	export, err := a.Seals.Export(log, local)
	if err != nil {
		return nil, err
	}
	return &sharedSeals{export, info.Created, info.State.Bytes / max(info.State.Msgs, 1)}, nil
}

// describeSharedSeals returns ErrNoStream if there are no such seals.
func describeSharedSeals(ctx context.Context, a *Archives, team, name string) (stream saved.Stream, err error) {
	s, err := findSharedSeals(ctx, a, team, name)
	if err != nil {
		return stream, err
	}
	count := uint64(len(s.Sequences))
	if count == 0 {
		return stream, fmt.Errorf("%w: %s", ErrNoStream, s.Config.Name)
	}
	stream = saved.Stream{
		Name: s.Config.Name, Role: saved.Seals, Created: s.created,
		First: s.Sequences[0], Last: s.Sequences[count-1], Messages: count, Bytes: count * s.averageSize,
	}
	for i, sequence := range s.Sequences[1:] {
		if expected := s.Sequences[i] + 1; sequence > expected {
			stream.Gaps = append(stream.Gaps, geo.Range{First: expected, Last: sequence - 1})
		}
	}
	cfg := s.Config
	cfg.Subjects, cfg.SubjectTransform = nil, nil
	stream.Config, err = json.Marshal(cfg)
	return stream, err
}
