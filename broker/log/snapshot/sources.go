package snapshot

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
)

// JetStream derives a stream's position in each of its sources from a header of the messages that it stores:
//
//	Nats-Stream-Source: NAME SEQUENCE FILTER TRANSFORM SUBJECT IDENTITY
//
// IDENTITY is a hash of the source's creation time. If it differs, the source is read again from its beginning.
const (
	sourceName, sourceSequence, sourceFilter, sourceTransform, sourceIdentity = 0, 1, 2, 3, 5

	markerSubject = "geomq.restored.source"
)

func sourcePositions(store server.StreamStore) (positions map[string]uint64) {
	for source, state := range store.SourcesState() {
		if state.Seq == 0 {
			continue
		}
		if positions == nil {
			positions = map[string]uint64{}
		}
		positions[source] = state.Seq
	}
	return positions
}

// DropSourceIdentity removes the identity from the source header of a message, since a restore gives the source a
// new one. created has the creation times of the streams in the backup: a message that is older than its source
// came from a deleted stream of that name, and keeps its header.
func DropSourceIdentity(m *entry.Entry, created map[string]time.Time) {
	value := entry.Value(m.Header, server.JSStreamSource)
	fields := strings.Split(string(value), " ")
	if len(fields) <= sourceIdentity || m.When().Before(created[fields[sourceName]]) {
		return
	}
	m.Header = bytes.Replace(m.Header, value, []byte(strings.Join(fields[:sourceIdentity], " ")), 1)
}

// withSourceMarkers appends a marker message for each source whose saved position no message shows any more, as in
// a work queue that has been consumed. It records their sequences in markers. JetStream keeps the position when the
// marker is deleted.
func withSourceMarkers(s saved.Stream, messages iter.Seq2[*entry.Entry, error], markers *[]geo.Offset) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		behind := maps.Clone(s.Sources)
		for m, err := range messages {
			if !yield(m, err) || err != nil {
				return
			}
			f := strings.Split(string(entry.Value(m.Header, server.JSStreamSource)), " ")
			if len(f) <= sourceTransform {
				continue
			}
			source := f[sourceName] + " " + f[sourceFilter] + " " + f[sourceTransform]
			if sequence, _ := strconv.ParseUint(f[sourceSequence], 10, 64); sequence >= behind[source] {
				delete(behind, source)
			}
		}
		for i, source := range slices.Sorted(maps.Keys(behind)) {
			name, rest, _ := strings.Cut(source, " ")
			value := fmt.Sprintf("%s %d %s %s", name, behind[source], rest, markerSubject)
			marker := entry.Entry{
				Offset: s.Last + 1 + geo.Offset(i), Time: time.Now().UnixNano(), Subject: fmt.Appendf(nil, "%s.%d", markerSubject, i),
				Header: entry.Block(map[string][]string{server.JSStreamSource: {value}}),
			}
			*markers = append(*markers, marker.Offset)
			if !yield(&marker, nil) {
				return
			}
		}
	}
}

func (a *Archives) removeMarker(ctx context.Context, s saved.Stream, o geo.Offset) error {
	api := a.api(s.Team)
	err := jsapi.Retry(ctx, func() error {
		return api.Call(ctx, "STREAM.MSG.DELETE."+s.Name, server.JSApiMsgDeleteRequest{Seq: uint64(o), NoErase: true}, nil)
	})
	if err != nil && jsapi.HasCode(api.Read(ctx, "STREAM.MSG.GET."+s.Name, server.JSApiMsgGetRequest{Seq: uint64(o)}, nil), jsapi.CodeNoMessage) {
		return nil // the stream's retention policy has removed it
	}
	return err
}
