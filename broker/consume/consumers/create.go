package consumers

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/consume/cursors"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
)

// maxFilters bounds the filter subjects of a consumer, which are compared in pairs.
const maxFilters = 256

// ParseCreate decodes a request that creates a consumer, and checks it against its subject. It gives the consumer a name if it has none.
func ParseCreate(r *Request) (*server.CreateConsumerRequest, error) {
	request := new(server.CreateConsumerRequest)
	if err := jsapi.Decode(r.Body, request); err != nil {
		return nil, err
	}
	cfg := &request.Config
	name := cmp.Or(r.Name, cfg.Name, rand.Text()[:12])
	switch {
	case request.Stream != r.Stream:
		return nil, server.NewJSStreamMismatchError()
	case strings.ContainsAny(name, `/\`):
		return nil, server.NewJSConsumerNameContainsPathSeparatorsError()
	case len(name) > server.JSMaxNameLen:
		return nil, server.NewJSConsumerNameTooLongError(server.JSMaxNameLen)
	case r.Verb == verbCreateDurable && cfg.Durable == "":
		return nil, server.NewJSConsumerDurableNameNotSetError()
	case r.Name == "" && cfg.Durable != "":
		return nil, server.NewJSConsumerEphemeralWithDurableNameError()
	case cmp.Or(cfg.Durable, name) != name:
		return nil, server.NewJSConsumerDurableNameNotMatchSubjectError()
	case r.Filter != "" && len(cfg.FilterSubjects) > 0:
		return nil, server.NewJSConsumerMultipleFiltersNotAllowedError()
	case r.Filter != "" && r.Filter != cfg.FilterSubject:
		return nil, server.NewJSConsumerCreateFilterSubjectMismatchError()
	}
	cfg.Name = name
	return request, nil
}

// Normalize checks the configuration of a client's consumer, and fills in JetStream's defaults.
func Normalize(stream string, cfg *server.ConsumerConfig, pedantic bool) error {
	if n := len(cfg.FilterSubjects); n > maxFilters {
		return refused("a consumer of %s can have %d filter subjects, not %d; use wildcards", stream, maxFilters, n)
	}
	if err := cursors.Normalize(cfg, pedantic); err != nil {
		return err
	}
	switch {
	case cfg.AckPolicy == server.AckFlowControl:
		return refused("%s does not support the ack policy flow_control; let the stream that sources it create its own consumer", stream)
	case cfg.MaxAckPending > group.MaxAckPending:
		return server.NewJSConsumerMaxPendingAckExcessError(group.MaxAckPending)
	}
	if cfg.Durable == "" {
		cfg.InactiveThreshold = cmp.Or(cfg.InactiveThreshold, server.JsDeleteWaitTimeDefault)
	}
	return nil
}

func refused(format string, args ...any) *server.ApiError {
	return &server.ApiError{Code: 400, ErrCode: jsapi.CodeRefused, Description: fmt.Sprintf(format, args...)}
}

// create serves a client's request to create or update a consumer on a part. It may add to the header of the response.
func (m *Manager) create(ctx context.Context, id geo.CommitLog, r *Request, header nats.Header) (*server.ConsumerInfo, error) {
	request, err := ParseCreate(r)
	if err != nil {
		return nil, err
	}
	cfg := &request.Config
	if err := cmp.Or(m.CheckReplicas(ctx, id, cfg), Normalize(r.Stream, cfg, request.Pedantic), m.checkSubscriber(cfg)); err != nil {
		return nil, err
	}
	maps.DeleteFunc(cfg.Metadata, func(key, _ string) bool { return key == cursors.MetaOwner || key == cursors.MetaStream })
	if cfg.Direct || cfg.Sourcing {
		if err := m.identify(ctx, id, r, header); err != nil {
			return nil, err
		}
	}
	if cfg.Direct && cfg.Sourcing { // the stream uses one name for all its attempts, and distinguishes their messages by this one
		cfg.Name += "-" + rand.Text()[:8]
	}
	info, _, err := m.Define(ctx, id, cursors.Definition{Config: *cfg, Action: request.Action})
	if errors.Is(err, cursors.ErrGroup) {
		return nil, server.NewJSConsumerAlreadyExistsError()
	}
	return info, err
}

// checkSubscriber returns an error if a push consumer may not deliver to its subject.
func (m *Manager) checkSubscriber(cfg *server.ConsumerConfig) error {
	subject := cfg.DeliverSubject
	toStream := strings.HasPrefix(subject, "$JS.M.") || strings.HasPrefix(subject, "$JS.S.") // where a mirror or a source subscribes
	if subject == "" || (cfg.Direct && toStream) {
		return nil
	}
	return m.cfg.Clients.CheckInbox(subject)
}

// CheckReplicas returns an error if a consumer asks for more copies than its part has.
func (m *Manager) CheckReplicas(ctx context.Context, id geo.CommitLog, cfg *server.ConsumerConfig) error {
	if cfg.Replicas <= 1 {
		return nil
	}
	if m.cfg.Brokers <= 1 {
		return server.NewJSStreamReplicasNotSupportedError()
	}
	info, err := m.cfg.Store.Info(ctx, id)
	if err == nil && cfg.Replicas > info.Config.Replicas {
		return server.NewJSConsumerReplicasExceedsStreamError()
	}
	return err
}

// identify reports to a stream that sources a part which incarnation of the part it reads. If the stream expects an earlier one, it is
// refused, and then starts over.
func (m *Manager) identify(ctx context.Context, id geo.CommitLog, r *Request, header nats.Header) error {
	info, err := m.api.StreamInfo(ctx, id.Stream())
	if err != nil {
		return err
	}
	identity := streamIdentity(info.Created)
	if expected := r.Header.Get(server.JSStreamIdentity); expected != "" && expected != identity {
		return server.NewJSConsumerStreamIdentityMismatchError(identity)
	}
	header.Set(server.JSStreamIdentity, identity)
	return nil
}

// streamIdentity returns JetStream's identity for a stream that was created at t. Sources have stored it, so another value would make
// them repeat all messages.
func streamIdentity(t time.Time) string {
	const alphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	sum := sha256.Sum256([]byte(t.UTC().Format(time.RFC3339Nano)))
	identity := sum[:8]
	for i, b := range identity {
		identity[i] = alphabet[int(b)%len(alphabet)]
	}
	return string(identity)
}
