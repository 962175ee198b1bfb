package own

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/jsapi"
	"geomq/geo"
)

// everywhere is the bucket that a stream shows, if it is one that all regions have.
func everywhere(stream string, taken []string) (geo.Bucket, bool) {
	name, kv := strings.CutPrefix(stream, geo.Bucket("").Stream())
	b := geo.Bucket(name)
	return b, kv && slices.Contains(taken, string(b.Topic()))
}

// join gives a client that makes such a bucket the one that there is, if that is what it wants: applications
// make theirs whenever they start. Nothing else is done to it by way of a stream.
func (s *Streams) join(m *nats.Msg, r request, b geo.Bucket) {
	ctx, cancel := context.WithTimeout(context.Background(), jsapi.Timeout)
	defer cancel()
	have, err := s.api.Seen(ctx, r.stream)
	switch {
	case !r.makes() && err == nil && have.Config.Metadata[jsapi.MetaBucket] == "":
		s.ask(m, r.endpoint) // a client's own, which is in the way
		return
	case !r.makes():
		s.refuse(m, Refuse("the bucket %s is every region's: put, delete and purge keys, or use geomq bucket delete %s", b, b))
		return
	case err != nil:
		s.refuse(m, &server.ApiError{Code: 503, ErrCode: jsapi.CodeRefused, Description: "the bucket " + string(b) + " is every region's, and is being made here: try again"})
		return
	}
	var want server.StreamConfigRequest
	if json.Unmarshal(m.Data, &want) != nil || max(want.MaxMsgsPer, 1) != have.Config.MaxMsgsPer || want.MaxAge != 0 || want.AllowMsgTTL {
		s.refuse(m, Refuse("the bucket %s is every region's, with a history of %d and without times to live: ask for the same, or take another name", b, have.Config.MaxMsgsPer))
		return
	}
	ask := *m
	ask.Data = nil
	s.ask(&ask, "STREAM.INFO."+r.stream)
}
