package streams

import (
	"context"
	"errors"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

// memoryStream holds a stream's configuration, which is all that Metadata changes.
type memoryStream struct {
	Stream
	info server.StreamInfo
}

func (s *memoryStream) Info(context.Context) (*server.StreamInfo, error) { return &s.info, nil }
func (s *memoryStream) Seen(context.Context) (*server.StreamInfo, error) { return &s.info, nil }

func (s *memoryStream) Change(_ context.Context, edit func(*server.StreamInfo) (server.StreamConfig, error)) error {
	next, err := edit(&s.info)
	if err == nil {
		s.info.Config = next
	}
	return err
}

func TestOffsetBoundIsNeverLowered(t *testing.T) {
	m := MetadataOf(orders, &memoryStream{})
	for _, step := range []struct{ seen, ceiling, wantSeen, wantCeiling geo.Offset }{
		{10, 100, 10, 100},
		{20, 50, 10, 100},
		{5, 200, 10, 200},
	} {
		must.NoError(t, m.Promised(t.Context(), step.seen, step.ceiling))
		if seen, ceiling, err := m.Promise(t.Context()); err != nil || seen != step.wantSeen || ceiling != step.wantCeiling {
			t.Errorf("%+v: got %d and %d, %v", step, seen, ceiling, err)
		}
	}
}

func TestLogStaysClosedWhileRetiredOrMigrating(t *testing.T) {
	ctx := t.Context()
	m := MetadataOf(orders, &memoryStream{})
	wantClosed := func(want string) {
		t.Helper()
		if why := must.Get(m.Closed(ctx))(t); why != want {
			t.Errorf("the reason is %q, want %q", why, want)
		}
	}
	must.NoError(t, m.SetTaken(ctx, "copying", "it is being migrated"))
	must.NoError(t, m.SetRetired(ctx, "it is retired"))
	wantClosed("it is retired")
	must.NoError(t, m.SetRetired(ctx, ""))
	wantClosed("it is being migrated")
	must.NoError(t, m.SetTaken(ctx, "done", ""))
	wantClosed("")
}

func TestGapsBeforeTheFirstOffsetAreDropped(t *testing.T) {
	m := MetadataOf(orders, &memoryStream{info: server.StreamInfo{State: server.StreamState{FirstSeq: 5, LastSeq: 10}}})
	must.NoError(t, m.SetGaps(t.Context(), must.Get(ParseRanges("1-2,4-6,11-20"))(t)))
	if gaps := FormatRanges(must.Get(m.Gaps(t.Context()))(t)); gaps != "5-6,11-20" {
		t.Errorf("the gaps are %s", gaps)
	}
}

func TestCorruptMetadataResultsInErrMetadata(t *testing.T) {
	stream := &memoryStream{}
	stream.info.Config.Metadata = map[string]string{GapsKey: "x", promise: "x"}
	m := MetadataOf(orders, stream)
	_, gapsErr := m.Gaps(t.Context())
	_, _, promiseErr := m.Promise(t.Context())
	for _, err := range []error{gapsErr, promiseErr, m.Promised(t.Context(), 1, 2)} {
		if !errors.Is(err, ErrMetadata) {
			t.Errorf("got %v, want %v", err, ErrMetadata)
		}
	}
}
