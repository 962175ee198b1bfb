package virtual

import (
	"context"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
)

func (s *Server) getMessage(ctx context.Context, r *apiRequest) (any, error) {
	var request server.JSApiMsgGetRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	parts, err := s.readableParts(&r.Stream)
	if err != nil {
		return nil, err
	}
	if len(parts) > 1 && request.LastFor == "" {
		return nil, refused("%s merges %d streams, so a sequence does not identify a message; get it from the stream that its publish acknowledgement names, such as %s",
			r.Stream.Name, len(parts), parts[0])
	}
	m, _, err := s.newest(ctx, parts, request)
	if err != nil {
		return nil, err
	}
	if m == nil || !r.Stream.Topics.Matches(m.Subject) {
		return nil, server.NewJSNoMessageFoundError()
	}
	m.Header, m.Data = published(geo.Offset(m.Sequence), m.Header, m.Data)
	return server.JSApiMsgGetResponse{ApiResponse: server.ApiResponse{Type: server.JSApiMsgGetResponseType}, Message: m}, nil
}

// newest sends the requests to all parts, and returns the newest of the messages found and the index of its part.
func (s *Server) newest(ctx context.Context, parts []geo.CommitLog, requests ...server.JSApiMsgGetRequest) (newest *server.StoredMsg, index int, err error) {
	for i, part := range parts {
		for _, request := range requests {
			m, err := s.message(ctx, part, request)
			if err != nil {
				return nil, 0, err
			}
			if m != nil && (newest == nil || m.Time.After(newest.Time)) {
				newest, index = m, i
			}
		}
	}
	return newest, index, nil
}

// message returns a message of a part, or nil if there is none.
func (s *Server) message(ctx context.Context, part geo.CommitLog, request server.JSApiMsgGetRequest) (*server.StoredMsg, error) {
	var response server.JSApiMsgGetResponse
	err := s.cfg.API.Read(ctx, "STREAM.MSG.GET."+part.Stream(), request, &response)
	if jsapi.HasCode(err, jsapi.CodeNoMessage) || jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return nil, nil
	}
	return response.Message, err
}

// published returns the header and body of a stored message as its producer sent them.
func published(offset geo.Offset, header, body []byte) ([]byte, []byte) {
	if entry.MayBeStored(header, offset) {
		if e, err := entry.FromStored(offset, nil, header, body); err == nil {
			return e.Header, e.Body
		}
	}
	return header, body
}
