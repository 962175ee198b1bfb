package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/jserr"
	"geomq/geo/schedule"
)

// refusalOf classifies a publish error. Errors other than rejections are jserr.Unavailable.
func refusalOf(err error) jserr.Kind {
	var answer *jetstream.APIError
	switch {
	case errors.As(err, &answer):
		return jserr.Classify(answer.Code, uint16(answer.ErrorCode), answer.Description)
	case errors.Is(err, nats.ErrMaxPayload), errors.Is(err, nats.ErrBadSubject), errors.Is(err, ErrDenied):
		return jserr.Final
	}
	return jserr.Unavailable
}

// rejectionHint returns advice for a permanently rejected message.
func rejectionHint(err error) string {
	var answer *jetstream.APIError
	switch {
	case errors.Is(err, nats.ErrMaxPayload), errors.As(err, &answer) && answer.ErrorCode == jserr.TooLarge:
		return "; publish smaller messages, or raise broker.max_payload"
	case answer != nil && answer.ErrorCode == jserr.LargeHeader:
		return "; move large values into the body"
	}
	return ""
}

// denied returns ErrDenied if the broker has reported a permission violation for subject, and err otherwise. The broker
// does not reply to forbidden requests, and reports them asynchronously.
func denied(nc *nats.Conn, subject string, err error) error {
	if last := nc.LastError(); err != nil && errors.Is(last, nats.ErrPermissionViolation) && strings.Contains(last.Error(), subject) {
		return fmt.Errorf("%w: %w; connect as a user with that permission, or ask for it", ErrDenied, last)
	}
	return err
}

// rightsTimeout bounds CheckRight, which delays failover.
const rightsTimeout = time.Second

// CheckRight returns an error that wraps ErrDenied if the broker says that the connection's team may not publish to
// subject, and otherwise nil. Call it after "no responders", which is also the reply of a log that is unavailable.
func CheckRight(ctx context.Context, nc *nats.Conn, subject string) error {
	if !nc.AuthRequired() { // no users file
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, rightsTimeout)
	defer cancel()
	reply, err := nc.RequestWithContext(ctx, jserr.RightsSubject, []byte(subject))
	if err != nil || len(reply.Data) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrDenied, reply.Data)
}

// explainPublish converts a publish error into one that says whether the message may have been stored. ctx is the
// context of the attempt.
func explainPublish(ctx context.Context, nc *nats.Conn, err error, ack Ack) error {
	err = denied(nc, `"`+ack.Subject+`"`, err)
	var answer *jetstream.APIError
	switch {
	case errors.Is(err, jetstream.ErrNoStreamResponse), errors.Is(err, nats.ErrNoResponders):
		return NoLogFor(ack.Subject)
	case errors.As(err, &answer) && !jserr.OutcomeUnknown(uint16(answer.ErrorCode)), refusalOf(err) == jserr.Final:
		return fmt.Errorf("publish to %s: the message was rejected: %w%s", ack.Subject, err, rejectionHint(err))
	case ctx.Err() != nil && answer == nil:
		err = context.Cause(ctx)
	}
	return fmt.Errorf("%w for a message to %s (%w): it may be in the log; sending it again with Nats-Msg-Id %s is safe within the log's duplicate window", ErrNoAck, ack.Subject, err, ack.MsgID)
}

// NoLogFor returns the error for a subject that no log stores. It wraps ErrNoLog.
func NoLogFor(subject string) error {
	if topic, delayed := strings.CutPrefix(subject, schedule.Before); delayed {
		return fmt.Errorf("%w accepts delayed messages to %q, or the one that does is temporarily closed to producers; delayed messages need the log option \"later\"; see topics and states with: geomq log ls", ErrNoLog, topic)
	}
	return fmt.Errorf("%w captures subject %q, or the log that does is temporarily closed to producers; see topics and states with: geomq log ls", ErrNoLog, subject)
}
