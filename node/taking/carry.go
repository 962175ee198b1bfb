package taking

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

// moved is a consumer of the stream that goes on with the log.
type moved struct {
	name  string
	at    geo.Offset
	group bool
	// left says why it stays where it was, or nothing.
	left string
}

func (m moved) String() string {
	kind := "consumer "
	if m.group {
		kind = "group "
	}
	if m.left != "" {
		return kind + m.name + " is left as it is: " + m.left
	}
	return fmt.Sprintf("%s%s goes on at offset %d", kind, m.name, m.at)
}

// positions says where consumers go on, behind another sentence.
func positions(all []moved) string {
	var texts []string
	for _, m := range all {
		texts = append(texts, m.String())
	}
	if len(texts) == 0 {
		return ""
	}
	return "; " + strings.Join(texts, "; ")
}

// nextOf is the first message that a consumer has not finished. What it has finished behind that comes
// again.
func nextOf(c *jetstream.ConsumerInfo, last geo.Offset) geo.Offset {
	done := c.AckFloor.Stream
	if c.Config.AckPolicy == jetstream.AckNonePolicy {
		done = c.Delivered.Stream
	}
	return min(geo.Offset(done), last) + 1
}

// carry has the log's consumers go on where the stream's of the same names are: those that outlive
// their clients are made, and groups are moved. Who has begun to work here is left alone.
func (t *take) carry(ctx context.Context, from *source, last geo.Offset) (all []moved, err error) {
	durables, err := from.durables(ctx)
	if err != nil {
		return nil, err
	}
	groups, err := t.log.Stored().Consumers(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range durables {
		m := moved{name: d.Name, at: nextOf(d, last)}
		worker, is := groups[d.Name]
		switch m.group = is; {
		case !is:
			m.left, err = consume(ctx, t.keeper.Broker.Conn(), t.log.ID.Stream(), d.Config, m.at)
		case worker.New:
			err = t.keeper.Node.ResetGroup(ctx, d.Name, t.log.ID, m.at)
		default:
			m.left = "its members work here already"
		}
		if err != nil {
			return all, fmt.Errorf("have %s go on: %w", d.Name, err)
		}
		all = append(all, m)
	}
	return all, nil
}

// consume makes a consumer that begins at an offset, in place of one that nobody has used.
func consume(ctx context.Context, nc *nats.Conn, stream string, c jetstream.ConsumerConfig, at geo.Offset) (left string, err error) {
	c.DeliverPolicy, c.OptStartSeq, c.OptStartTime, c.Replicas = jetstream.DeliverByStartSequencePolicy, uint64(at), nil, 0
	c.Metadata = maps.Clone(c.Metadata)
	maps.DeleteFunc(c.Metadata, func(key, _ string) bool { return strings.HasPrefix(key, "_nats.") })
	name := stream + "." + c.Durable
	var there jetstream.ConsumerInfo
	err = call(ctx, nc, "CONSUMER.INFO."+name, nil, &there)
	switch {
	case refused(err, jetstream.JSErrCodeConsumerNotFound):
	case err != nil:
		return "", err
	case there.Delivered.Consumer > 0:
		return "clients read by it here already", nil
	case there.Config.OptStartSeq == uint64(at):
		return "", nil
	default:
		if err := call(ctx, nc, "CONSUMER.DELETE."+name, nil, nil); err != nil {
			return "", err
		}
	}
	err = call(ctx, nc, "CONSUMER.CREATE."+name, map[string]any{"stream_name": stream, "config": c, "action": "create"}, nil)
	var refusal *jetstream.APIError
	if errors.As(err, &refusal) && refusal.Code < 500 { // asked again it would say the same
		return fmt.Sprintf("JetStream refuses it here (%s): make it by hand, to begin at offset %d", refusal.Description, at), nil
	}
	return "", err
}
