package virtual

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/internal/sys"
)

// peerPrefix begins the subjects on which the brokers of a region forward requests to each other.
const peerPrefix = "geomq.virtual."

// peers identifies this broker in its region, and forwards API requests to the other brokers.
type peers struct {
	name    string // of this broker
	id      string // identifies this broker in subjects
	api     *jsapi.Client
	catalog Catalog
}

func brokerID(name string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(name)))[:16] }

// errNotLeader means that another broker of the cluster has to make the change. If several did, the same revision
// of a group could get different contents.
var errNotLeader = errors.New("not the leader")

func (p *peers) isLeader() bool { return p.catalog.Leader() == p.name }

func (p *peers) mayChangeGroups(r *apiRequest) bool {
	return p.api.Standalone || r.ToLeader || p.isLeader()
}

// toLeader forwards a request to the leader, and waits for an election if necessary.
func (p *peers) toLeader(ctx context.Context, r *apiRequest) (any, error) {
	for r.ToLeader = true; ; {
		if leader := p.catalog.Leader(); leader != "" {
			if response, err := p.forward(ctx, brokerID(leader), r); !errors.Is(err, rpc.ErrNoResponder) {
				return response, err
			}
		}
		if !sys.Sleep(ctx, retryInterval) {
			return nil, errors.New("the region's brokers have no leader")
		}
	}
}

// toOwner forwards a request to the broker that has an ephemeral consumer. The consumer ends with that broker.
func (p *peers) toOwner(ctx context.Context, owner string, r *apiRequest) (any, error) {
	response, err := p.forward(ctx, owner, r)
	if errors.Is(err, rpc.ErrNoResponder) {
		return nil, server.NewJSConsumerNotFoundError()
	}
	return response, err
}

// maxForwards allows a request to go to the client's broker, and from there to the leader or to a consumer's owner.
const maxForwards = 2

// forward passes a request to the broker with that id and returns its response.
func (p *peers) forward(ctx context.Context, broker string, r *apiRequest) (json.RawMessage, error) {
	forwarded := *r
	forwarded.Forwarded++
	if forwarded.Forwarded > maxForwards {
		return nil, errors.New("the region's brokers are changing roles")
	}
	return rpc.Call[[]byte](ctx, p.api.Conn, peerPrefix+broker+".api", forwarded, requestTimeout)
}

// pullSubject returns the subject on which a broker receives forwarded pull requests.
func pullSubject(broker, stream, consumer string) string {
	return peerPrefix + broker + ".next." + stream + "." + consumer
}
