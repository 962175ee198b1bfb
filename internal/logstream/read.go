package logstream

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/sys"
)

// ErrGone means that the stream does not exist, or was deleted.
var ErrGone = errors.New("the stream is gone")

// ReadConfig configures Read.
type ReadConfig struct {
	Stream string
	// Start is the first offset to deliver. If it is 0, reading starts at the first entry stored at or after Since, or
	// at the oldest entry.
	Start geo.Offset
	Since time.Time
	// Until stops reading after that offset, or at the end of the stream if that comes first. If it is 0, Read waits
	// for new entries.
	Until geo.Offset
	// Filter is a subject filter. Empty matches all subjects.
	Filter      string
	HeadersOnly bool
	// OnStart, if set, is called with the offset after which reading starts or resumes, before any delivery.
	OnStart func(geo.Offset)
	// Batch is the number of entries per pull request, 500 if 0.
	Batch int
}

const (
	// retryDelay is the time between attempts.
	retryDelay = 200 * time.Millisecond
	// requestTimeout bounds a request to the stream's leader.
	requestTimeout = 5 * time.Second
	// inactiveThreshold is when the broker deletes the consumer of a disconnected reader.
	inactiveThreshold = 30 * time.Second
)

// errDone signals that reading is complete.
var errDone = errors.New("read to the end")

// Message is one entry as it was delivered.
type Message struct {
	Content
	Offset geo.Offset
	// Stored is when this stream's broker stored the entry.
	Stored time.Time
	// Resumes is set for the first entry after reading has started or resumed.
	Resumes bool
}

// Content is what a stream has stored of a message.
type Content interface {
	Subject() string
	Headers() nats.Header
	Data() []byte
}

// Read calls each for every entry. It returns:
//
//   - nil once Until is reached
//   - the unwrapped error of each
//   - an error that wraps ErrGone if the stream does not exist
//   - a *jetstream.APIError if the request is invalid or the broker refuses to serve the stream
//   - nats.ErrConnectionClosed if the connection is closed
//   - ctx's error when ctx ends
//
// ctx does not interrupt a pending request to the broker, which can take ten seconds. Close the connection to stop
// sooner.
func Read(ctx context.Context, js jetstream.JetStream, cfg ReadConfig, each func(Message) error) error {
	if cfg.Batch == 0 {
		cfg.Batch = jetstream.DefaultMaxMessages
	}
	if cfg.Until != 0 && cfg.Start > cfg.Until {
		return nil
	}
	for {
		err := attempt(ctx, js, &cfg, each)
		var own *callbackError
		switch {
		case errors.Is(err, errDone):
			return nil
		case errors.As(err, &own):
			return own.error
		case ctx.Err() != nil:
			return ctx.Err()
		case js.Conn().IsClosed():
			return fmt.Errorf("read %s: %w", cfg.Stream, nats.ErrConnectionClosed)
		case errors.Is(err, jetstream.ErrStreamNotFound):
			return fmt.Errorf("%w: %s", ErrGone, cfg.Stream)
		case isPermanent(err):
			return fmt.Errorf("read %s: %w", cfg.Stream, err)
		}
		if !sys.Sleep(ctx, retryDelay) {
			return ctx.Err()
		}
	}
}

// isPermanent reports whether retrying cannot fix err.
func isPermanent(err error) bool {
	var api *jetstream.APIError
	return errors.As(err, &api) && (api.Code == http.StatusBadRequest || api.Code == http.StatusForbidden)
}

// callbackError marks an error that came from the caller's function.
type callbackError struct{ error }

// attempt reads with one consumer until it fails, and advances cfg.Start for the next attempt.
func attempt(ctx context.Context, js jetstream.JetStream, cfg *ReadConfig, each func(Message) error) error {
	consumer, err := js.OrderedConsumer(ctx, cfg.Stream, consumerConfig(cfg))
	if err != nil {
		return err
	}
	info := consumer.CachedInfo()
	if cfg.OnStart != nil {
		cfg.OnStart(geo.Offset(info.Delivered.Stream))
	}
	messages, err := consumer.Messages(jetstream.PullMaxMessages(cfg.Batch))
	if err != nil {
		return err
	}
	defer messages.Stop()
	for pending := info.NumPending; ; {
		if cfg.Until != 0 && pending == 0 {
			if info.Cluster == nil {
				return errDone
			}
			if err := checkEnd(ctx, js.Conn(), cfg, max(cfg.Start, geo.Offset(info.Delivered.Stream)+1)); err != nil {
				return err
			}
		}
		msg, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return err
		}
		if pending, err = deliver(msg, cfg, each); err != nil {
			return err
		}
	}
}

// checkEnd returns errDone if the stream's leader has no entry from next on. A consumer's pending count does not prove
// that, because a cluster may place the consumer on a follower that lags.
func checkEnd(ctx context.Context, nc *nats.Conn, cfg *ReadConfig, next geo.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, _ := json.Marshal(map[string]any{"seq": uint64(next), "next_by_subj": cmp.Or(cfg.Filter, ">")}) // a number and a string
	reply, err := nc.RequestWithContext(ctx, jetstream.DefaultAPIPrefix+"STREAM.MSG.GET."+cfg.Stream, request)
	if err != nil {
		return err
	}
	var response struct{ Error *jetstream.APIError }
	switch err := json.Unmarshal(reply.Data, &response); {
	case err != nil || response.Error == nil:
		return err
	case response.Error.ErrorCode == jetstream.JSErrCodeMessageNotFound:
		return errDone
	}
	return response.Error
}

// deliver passes a message to each, and returns the consumer's pending count.
func deliver(msg jetstream.Msg, cfg *ReadConfig, each func(Message) error) (pending uint64, err error) {
	meta, err := msg.Metadata()
	if err != nil {
		return 0, err
	}
	offset := geo.Offset(meta.Sequence.Stream)
	if cfg.Until != 0 && offset > cfg.Until {
		return 0, errDone
	}
	if err := each(Message{Content: msg, Offset: offset, Stored: meta.Timestamp, Resumes: meta.Sequence.Consumer == 1}); err != nil {
		return 0, &callbackError{err}
	}
	cfg.Start = offset + 1
	if offset == cfg.Until {
		return 0, errDone
	}
	return meta.NumPending, nil
}

// consumerConfig allows one attempt per outage, because the retries of nats.go cannot be cancelled.
func consumerConfig(cfg *ReadConfig) jetstream.OrderedConsumerConfig {
	c := jetstream.OrderedConsumerConfig{
		DeliverPolicy:     jetstream.DeliverAllPolicy,
		HeadersOnly:       cfg.HeadersOnly,
		MaxResetAttempts:  1,
		InactiveThreshold: inactiveThreshold,
	}
	if cfg.Filter != "" {
		c.FilterSubjects = []string{cfg.Filter}
	}
	switch {
	case cfg.Start > 0:
		c.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
		c.OptStartSeq = uint64(cfg.Start)
	case !cfg.Since.IsZero():
		c.DeliverPolicy = jetstream.DeliverByStartTimePolicy
		c.OptStartTime = &cfg.Since
	}
	return c
}
