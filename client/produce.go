package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/jserr"
	"geomq/internal/sys"
)

const (
	// ackTimeout is the default acknowledgement timeout.
	ackTimeout = 5 * time.Second
	// transientRetryDelay is the time before a transiently rejected message is retried.
	transientRetryDelay = 50 * time.Millisecond
)

// PublishConfig configures Publish.
type PublishConfig struct {
	URL string
	// Subject is the topic; with Key the message goes to Subject.Token(Key).
	Subject string
	Key     *string
	Body    []byte
	// Header holds additional headers. A Nats-Msg-Id is used as given, so set one only for a single message.
	Header map[string][]string
	// Terms make the messages delayed or transactional.
	Terms DeliveryOptions
	// Count is the number of messages, 1 if 0. Interval is the time between the starts of consecutive messages.
	Count    int
	Interval time.Duration
	// AckTimeout is how long to wait for each acknowledgement, 5 s if 0.
	AckTimeout time.Duration
	// Confirm is the number of other regions that must have each message before the next is sent. ConfirmTimeout bounds
	// that wait, 30 s if 0.
	Confirm        int
	ConfirmTimeout time.Duration
	// Options are additional connection options.
	Options []nats.Option
}

// Ack is a log's acknowledgement that it has stored a message.
type Ack struct {
	Stream  string
	Offset  geo.Offset
	Subject string
	MsgID   string
	// Duplicate is true if the log already had a message with this ID. Offset is then that message's offset.
	Duplicate bool
	// RTT is the time from sending to the acknowledgement.
	RTT time.Duration
	// Held lists the regions that confirmed the message, and Confirming is the time from the acknowledgement to the
	// confirmation. They are set only if a confirmation was requested.
	Held       []geo.Region
	Confirming time.Duration
}

// Publish publishes cfg.Count messages sequentially. It passes each acknowledgement to each, if that is not nil, and
// stops if each returns an error.
//
// The error is the log's rejection, or wraps ErrSubject, ErrHeader, ErrDenied, ErrUnreachable, ErrNoLog (no log stores
// the subject), ErrUnconfirmed or ErrNoAck. After ErrNoAck the message may have been stored, and it is safe to resend
// it with the ID that the error names.
func Publish(ctx context.Context, cfg PublishConfig, each func(Ack) error) error {
	cfg.Subject, cfg.Header = cfg.Terms.of(cfg.Subject, cfg.Header)
	subject, err := cfg.subject()
	if err != nil {
		return err
	}
	// The broker reports a forbidden publish asynchronously and never acknowledges it, so that error cancels the wait.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	onViolation := nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
		if errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), `"`+subject+`"`) {
			cancel()
		}
	})
	nc, err := connectContext(ctx, cfg.URL, "geomq pub", append([]nats.Option{onViolation}, cfg.Options...)...)
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return fmt.Errorf("publish to %s: %w", subject, err)
	}
	pacer := newPacer(cfg.Interval)
	defer pacer.stop()
	for n := range max(cfg.Count, 1) {
		if n > 0 && !pacer.wait(ctx) {
			return ctx.Err()
		}
		ack, err := publishOne(ctx, js, subject, &cfg)
		if err == nil && cfg.Confirm > 0 {
			err = confirmOne(ctx, nc, &ack, &cfg)
		}
		if err == nil && each != nil {
			err = each(ack)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// subject validates the headers and the topic, and returns the message's subject.
func (c *PublishConfig) subject() (string, error) {
	for name, values := range c.Header {
		if !isHeaderName(name) {
			return "", fmt.Errorf("%w: %q may contain only letters, digits and !#$%%&'*+-.^_`|~", ErrHeader, name)
		}
		if slices.ContainsFunc(values, hasLineBreak) {
			return "", fmt.Errorf("%w: the value of %s contains a line break; put it into the body, or escape it", ErrHeader, name)
		}
	}
	if c.Key != nil {
		return Subject(c.Subject, *c.Key)
	}
	return c.Subject, CheckTopic(c.Subject)
}

// isHeaderName reports whether name is a token as HTTP defines it.
func isHeaderName(name string) bool {
	for _, c := range []byte(name) {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
		case strings.IndexByte("-_.!#$%&'*+^`|~", c) < 0:
			return false
		}
	}
	return name != ""
}

func hasLineBreak(text string) bool {
	return strings.IndexByte(text, '\n') >= 0 || strings.IndexByte(text, '\r') >= 0
}

// publishOne sends a message, retrying transient rejections for up to AckTimeout.
func publishOne(ctx context.Context, js jetstream.JetStream, subject string, cfg *PublishConfig, options ...jetstream.PublishOpt) (Ack, error) {
	msg, err := newMessage(subject, cfg)
	if err != nil {
		return Ack{}, err
	}
	timeout := cfg.AckTimeout
	if timeout <= 0 {
		timeout = ackTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ack := Ack{Subject: subject, MsgID: msg.Header.Get(entry.MessageID)}
	begin := time.Now()
	got, err := js.PublishMsg(ctx, msg, options...)
	indeterminate := false
	for refusalOf(err) == jserr.Transient && sys.Sleep(ctx, transientRetryDelay) {
		indeterminate = indeterminate || errors.Is(explainPublish(ctx, js.Conn(), err, ack), ErrNoAck)
		got, err = js.PublishMsg(ctx, msg, options...)
	}
	if errors.Is(err, jetstream.ErrNoStreamResponse) {
		err = cmp.Or(CheckRight(ctx, js.Conn(), subject), err)
	}
	if err != nil {
		return ack, withNoAck(explainPublish(ctx, js.Conn(), err, ack), ack, indeterminate)
	}
	ack.RTT = time.Since(begin)
	ack.Stream = got.Stream
	ack.Offset = geo.Offset(got.Sequence)
	ack.Duplicate = got.Duplicate
	return ack, nil
}

// newMessage copies the headers, because nats.go modifies them.
func newMessage(subject string, cfg *PublishConfig) (*nats.Msg, error) {
	msg := nats.NewMsg(subject)
	msg.Data = cfg.Body
	for name, values := range cfg.Header {
		msg.Header[name] = append([]string(nil), values...)
	}
	if msg.Header.Get(entry.MessageID) == "" {
		id, err := uuid.NewV7()
		if err != nil {
			return nil, fmt.Errorf("generate a message id: %w", err)
		}
		msg.Header.Set(entry.MessageID, id.String())
	}
	return msg, nil
}

// pacer spaces messages by an interval.
type pacer struct{ ticker *time.Ticker }

func newPacer(interval time.Duration) *pacer {
	if interval <= 0 {
		return &pacer{}
	}
	return &pacer{ticker: time.NewTicker(interval)}
}

// wait returns false when ctx ends first.
func (p *pacer) wait(ctx context.Context) bool {
	if p.ticker == nil {
		return ctx.Err() == nil
	}
	select {
	case <-ctx.Done():
		return false
	case <-p.ticker.C:
		return true
	}
}

func (p *pacer) stop() {
	if p.ticker != nil {
		p.ticker.Stop()
	}
}
