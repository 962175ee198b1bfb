package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
)

// movedConsumer is a consumer of the source stream that continues on the log.
type movedConsumer struct {
	name  string
	at    geo.Offset
	group bool
	// left is why it was not moved, or "".
	left string
}

func (m movedConsumer) String() string {
	kind := "consumer "
	if m.group {
		kind = "group "
	}
	if m.left != "" {
		return kind + m.name + " is left unchanged: " + m.left
	}
	return fmt.Sprintf("%s%s resumes at offset %d", kind, m.name, m.at)
}

// positions describes where consumers resume, as a suffix for a sentence.
func positions(all []movedConsumer) string {
	var texts []string
	for _, m := range all {
		texts = append(texts, m.String())
	}
	if len(texts) == 0 {
		return ""
	}
	return "; " + strings.Join(texts, "; ")
}

// nextOf returns a consumer's first unacknowledged offset. Acknowledged messages after it are delivered again.
func nextOf(c *jetstream.ConsumerInfo, last geo.Offset) geo.Offset {
	done := c.AckFloor.Stream
	if c.Config.AckPolicy == jetstream.AckNonePolicy {
		done = c.Delivered.Stream
	}
	return min(geo.Offset(done), last) + 1
}

// moveConsumers gives the log's consumers the positions of the source's consumers of the same names. It creates durable
// consumers and resets groups, but leaves those that are already in use.
func (mig *migration) moveConsumers(ctx context.Context, from *source, last geo.Offset) (all []movedConsumer, err error) {
	durables, err := from.durables(ctx)
	if err != nil {
		return nil, err
	}
	groups, err := mig.log.Stored().Consumers(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range durables {
		m := movedConsumer{name: d.Name, at: nextOf(d, last)}
		worker, is := groups[d.Name]
		switch m.group = is; {
		case !is:
			m.left, err = consume(ctx, mig.migrator.Broker.Conn(), mig.log.ID.Stream(), d.Config, m.at)
		case worker.New:
			err = mig.migrator.Node.ResetGroup(ctx, d.Name, mig.log.ID, m.at)
		default:
			m.left = "its members already consume here"
		}
		if err != nil {
			return all, fmt.Errorf("move the consumer %s: %w", d.Name, err)
		}
		all = append(all, m)
	}
	return all, nil
}

// consume creates a consumer that starts at an offset, and replaces an unused one.
func consume(ctx context.Context, nc *nats.Conn, stream string, c jetstream.ConsumerConfig, at geo.Offset) (left string, err error) {
	c.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
	c.OptStartSeq = uint64(at)
	c.OptStartTime = nil
	c.Replicas = 0
	c.Metadata = maps.Clone(c.Metadata)
	maps.DeleteFunc(c.Metadata, func(key, _ string) bool { return strings.HasPrefix(key, "_nats.") })
	name := stream + "." + c.Durable
	var existing jetstream.ConsumerInfo
	err = call(ctx, nc, "CONSUMER.INFO."+name, nil, &existing)
	switch {
	case refused(err, jetstream.JSErrCodeConsumerNotFound):
	case err != nil:
		return "", err
	case existing.Delivered.Consumer > 0:
		return "clients already use it here", nil
	case existing.Config.OptStartSeq == uint64(at):
		return "", nil
	default:
		if err := call(ctx, nc, "CONSUMER.DELETE."+name, nil, nil); err != nil {
			return "", err
		}
	}
	err = call(ctx, nc, "CONSUMER.CREATE."+name, map[string]any{"stream_name": stream, "config": c, "action": "create"}, nil)
	var refusal *jetstream.APIError
	if errors.As(err, &refusal) && refusal.Code < 500 { // a retry would fail too
		return fmt.Sprintf("JetStream rejects it here (%s): create it manually, starting at offset %d", refusal.Description, at), nil
	}
	return "", err
}
