package tenants

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// sharedBucket returns the multi-region bucket that a stream name refers to, if any.
func sharedBucket(stream string, taken []string) (geo.Bucket, bool) {
	name, kv := strings.CutPrefix(stream, geo.Bucket("").Stream())
	b := geo.Bucket(name)
	return b, kv && slices.Contains(taken, string(b.Topic()))
}

// serveBucket handles a request for a multi-region bucket's stream. Applications create their buckets at every start,
// so a create request with matching settings returns the existing bucket. All other changes are rejected.
func (s *ClientStreams) serveBucket(m *nats.Msg, r request, b geo.Bucket) {
	ctx, cancel := context.WithTimeout(context.Background(), jsapi.Timeout)
	defer cancel()
	have, err := s.api.StoredInfo(ctx, r.stream)
	switch {
	case !r.configures() && err == nil && have.Config.Metadata[jsapi.MetaBucket] == "":
		s.forward(m, r.endpoint) // a client's own bucket, which conflicts with the multi-region one
		return
	case !r.configures():
		s.refuse(m, Refuse("the bucket %s is shared by all regions: put, delete and purge keys, or use geomq bucket delete %s", b, b))
		return
	case err != nil:
		s.refuse(m, &server.ApiError{Code: 503, ErrCode: jsapi.CodeRefused, Description: "the bucket " + string(b) + " is shared by all regions and is still being created here: try again"})
		return
	}
	var want server.StreamConfigRequest
	if json.Unmarshal(m.Data, &want) != nil || max(want.MaxMsgsPer, 1) != have.Config.MaxMsgsPer || want.MaxAge != 0 || want.AllowMsgTTL {
		s.refuse(m, Refuse("the bucket %s is shared by all regions, with a history of %d and no TTL: request the same settings, or use another name", b, have.Config.MaxMsgsPer))
		return
	}
	ask := *m
	ask.Data = nil
	s.forward(&ask, "STREAM.INFO."+r.stream)
}
