package virtual

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
)

// resolver finds out which kind of consumer a name refers to.
type resolver struct {
	api      *jsapi.Client
	catalog  Catalog
	peers    *peers
	reader   *partReader
	sessions *sessionTable
}

// target is what a consumer name refers to. At most one field is set; none if there is no such consumer.
type target struct {
	group *group.Definition
	// local is the session of an ephemeral consumer at this broker, and owner the id of the broker that has it otherwise.
	local *session
	owner string
	// native is a consumer that a client created on this region's own part.
	native *server.ConsumerInfo
}

func (t *target) nativePart() geo.CommitLog {
	part, _ := geo.ParseCommitLog(t.native.Stream) // a cursor has formatted it
	return part
}

// groupLookupTimeout bounds the check that no native consumer takes precedence over a group.
const groupLookupTimeout = 500 * time.Millisecond

// resolve finds the consumer with that stored name.
func (r *resolver) resolve(ctx context.Context, stream *Stream, name string) (target, error) {
	if one := r.sessions.get(stream, name); one != nil && one.ephemeral != nil {
		return target{local: one}, nil
	}
	parts, err := r.reader.parts(stream)
	if err != nil {
		return target{}, err
	}
	g := groupOf(r.catalog, stream, name)
	if g != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, groupLookupTimeout)
		defer cancel()
	}
	info, err := r.reader.consumers.Info(ctx, parts[0], name)
	switch {
	case err != nil && g != nil:
		return target{group: g}, nil
	case isAbsent(err):
		err = r.checkEphemeralGroupRead(ctx, stream, parts[0], name)
		return target{group: groupOf(r.catalog, stream, name)}, err
	case err != nil:
		return target{}, err
	}
	switch owner := info.Config.Metadata[cursors.MetaOwner]; {
	case owner != "" && owner != r.peers.id && info.Config.Metadata[cursors.MetaStream] == stream.namespace():
		return target{owner: owner}, nil
	case owner == "" && !cursors.OfGroup(info.Config) && !stream.Partial:
		return target{native: info}, nil
	case g == nil && cursors.OfGroup(info.Config) && !isKnownGroup(r.catalog, name):
		return target{}, fmt.Errorf("this broker has not read the definition of group %s yet", name)
	}
	return target{group: groupOf(r.catalog, stream, name)}, nil
}

// checkEphemeralGroupRead returns an error if a consumer's ephemeral group exists on a part, but another broker of the
// cluster has created it so recently that this one has not read its definition.
func (r *resolver) checkEphemeralGroupRead(ctx context.Context, stream *Stream, part geo.CommitLog, stored string) error {
	name := group.EphemeralName(stream.namespace(), stored)
	if r.api.Standalone || r.peers.isLeader() || orderedName.MatchString(stored) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, groupLookupTimeout)
	defer cancel()
	if _, err := r.reader.consumers.Info(ctx, part, name); err != nil {
		return nil
	}
	if !sys.Poll(ctx, applyInterval, func() bool { return isKnownGroup(r.catalog, name) }) {
		return fmt.Errorf("this broker has not read the definition of group %s yet", name)
	}
	return nil
}
