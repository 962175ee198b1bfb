package storage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

const (
	// ImpossibleSequence is an expected sequence that no stream reaches.
	ImpossibleSequence = 1 << 62
	// ProbeInterval separates the two probes that must agree. A server goroutine that looked up the stream before it
	// was fenced may deliver its message slightly later.
	ProbeInterval = 5 * time.Millisecond
)

// Ingest is a CommitLog that Appenders write.
type Ingest struct {
	streams.Stream
	ID      geo.CommitLog
	Replica bool
	API     *jsapi.Client
	Secret  []byte // subjects are derived from it
	// Committed, if not nil, returns the exact end without a probe.
	Committed func(context.Context) (geo.Offset, error)
}

// Prefix returns the log's current ingest prefix.
func (i *Ingest) Prefix(ctx context.Context) (string, error) {
	if !i.Replica {
		return streams.FencePrefix(i.ID, i.Secret), nil
	}
	info, err := i.Info(ctx)
	if err != nil {
		return "", err
	}
	if len(info.Config.Subjects) != 1 {
		return "", fmt.Errorf("%w: the stream has %d subjects", jsapi.ErrRefused, len(info.Config.Subjects))
	}
	return strings.TrimSuffix(info.Config.Subjects[0], ">"), nil
}

// TakeOver gives the replica a unique ingest prefix. It returns the prefix and the exact end, after all messages
// accepted at the previous prefix.
func (i *Ingest) TakeOver(ctx context.Context) (prefix string, end geo.Offset, err error) {
	prefix = streams.OwnIngest(i.ID, i.Secret)
	err = i.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		next := info.Config
		next.Subjects, next.SubjectTransform = []string{prefix + ">"}, streams.ReplicaTransform(i.ID)
		return next, nil
	})
	if err == nil {
		end, err = i.ExactEnd(ctx, prefix)
	}
	if err != nil {
		return "", 0, fmt.Errorf("take over: %w", err)
	}
	return prefix, end, nil
}

// maxDisagreement is how long a stream may have accepted another offset than its store has, while neither changes.
const maxDisagreement = 10 * time.Second

// ExactEnd returns the log's end after all messages that the server has accepted at prefix.
func (i *Ingest) ExactEnd(ctx context.Context, prefix string) (geo.Offset, error) {
	if i.Committed != nil {
		return i.Committed(ctx)
	}
	type ends struct{ accepted, stored geo.Offset }
	var previous ends
	var changed time.Time
	pause := time.NewTicker(ProbeInterval)
	defer pause.Stop()
	for {
		var now ends
		var err error
		if now.accepted, err = i.probe(ctx, prefix); err != nil {
			return 0, err
		}
		if now.stored, err = i.End(ctx); err != nil {
			return 0, err
		}
		// Two probes and the stream's state must agree.
		if !changed.IsZero() && now.accepted == previous.accepted && now.accepted == now.stored {
			return now.accepted, nil
		}
		if changed.IsZero() || now != previous {
			previous = now
			changed = time.Now()
		}
		if time.Since(changed) > maxDisagreement {
			return 0, fmt.Errorf("the stream has accepted offset %d, but its files end at %d; restart the node if this persists", now.accepted, now.stored)
		}
		select {
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		case <-pause.C:
		}
	}
}

// probe publishes a message that must be rejected. The rejection follows all queued messages and reports the stream's
// end.
func (i *Ingest) probe(ctx context.Context, prefix string) (geo.Offset, error) {
	m := nats.NewMsg(prefix + "probe")
	m.Header.Set(server.JSExpectedLastSeq, strconv.Itoa(ImpossibleSequence))
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	var resp server.JSPubAckResponse
	err := jsapi.Retry(ctx, func() error {
		// The probe may time out behind a long queue, which is then shorter for the next attempt.
		attempt, done := context.WithTimeout(ctx, jsapi.Timeout)
		defer done()
		reply, err := i.API.Conn.RequestMsgWithContext(attempt, m)
		if err != nil {
			return err
		}
		resp = server.JSPubAckResponse{}
		if err := json.Unmarshal(reply.Data, &resp); err != nil {
			return err
		}
		if resp.Error == nil {
			return fmt.Errorf("%w: a probe was stored", jsapi.ErrRefused)
		}
		if resp.Error.ErrCode != jsapi.CodeWrongLast {
			return resp.Error
		}
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("probe the end: %w", err)
	}
	var fenced *jsapi.FencedError
	if !errors.As(jsapi.Refusal(i.ID.Stream(), ImpossibleSequence+1, resp.Error), &fenced) {
		return 0, fmt.Errorf("%w: unexpected response to the probe: %q", jsapi.ErrRefused, resp.Error.Description)
	}
	return fenced.Last, nil
}
