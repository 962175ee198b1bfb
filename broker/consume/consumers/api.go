package consumers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"geomq/broker/server/jsapi"
	"geomq/geo"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// Request is a client's request about the consumers of a stream.
type Request struct {
	// Verb is the beginning of the endpoint, such as CONSUMER.INFO. Name and Filter may be empty.
	Verb, Stream, Name, Filter string
	Header                     nats.Header
	Body                       []byte
}

// ParseRequest splits an endpoint, such as CONSUMER.INFO.ORDERS@us-east.billing.
func ParseRequest(endpoint string, header nats.Header, body []byte) Request {
	verbTokens := 2
	if strings.HasPrefix(endpoint, verbCreateDurable+".") {
		verbTokens = 3
	}
	tokens := make([]string, verbTokens+3)
	copy(tokens, strings.SplitN(endpoint, ".", len(tokens)))
	names := tokens[verbTokens:]
	return Request{Verb: strings.Join(tokens[:verbTokens], "."), Stream: names[0], Name: names[1], Filter: names[2], Header: header, Body: body}
}

const (
	verbCreate        = "CONSUMER.CREATE"
	verbCreateDurable = "CONSUMER.DURABLE.CREATE"
)

// Creates reports whether the request creates or updates a consumer.
func (r *Request) Creates() bool { return r.Verb == verbCreate || r.Verb == verbCreateDurable }

// Answer serves a request. It returns false if the request is not about the consumers of a part.
func (m *Manager) Answer(r Request) (response *nats.Msg, ok bool) {
	id, err := geo.ParseLogOrView(r.Stream)
	if err != nil {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), jsapi.Timeout)
	defer cancel()
	response = nats.NewMsg("")
	var result any
	switch r.Verb {
	case verbCreate, verbCreateDurable:
		info, err := m.create(ctx, id, &r, response.Header)
		result = server.JSApiConsumerCreateResponse{ApiResponse: outcome(server.JSApiConsumerCreateResponseType, id, err), ConsumerInfo: info}
	case "CONSUMER.INFO":
		info, err := m.Info(ctx, id, r.Name)
		result = server.JSApiConsumerInfoResponse{ApiResponse: outcome(server.JSApiConsumerInfoResponseType, id, err), ConsumerInfo: info}
	case "CONSUMER.DELETE":
		err := m.Remove(ctx, id, r.Name)
		result = server.JSApiConsumerDeleteResponse{ApiResponse: outcome(server.JSApiConsumerDeleteResponseType, id, err), Success: err == nil}
	case "CONSUMER.UNPIN":
		group, err := UnpinGroup(r.Body)
		if err == nil {
			err = m.Unpin(ctx, id, r.Name, group)
		}
		result = outcome(server.JSApiConsumerUnpinResponseType, id, err)
	case "CONSUMER.LIST":
		infos, page, err := m.page(ctx, id, r.Body, server.JSApiListLimit)
		result = server.JSApiConsumerListResponse{ApiResponse: outcome(server.JSApiConsumerListResponseType, id, err), ApiPaged: page, Consumers: infos}
	case "CONSUMER.NAMES":
		infos, page, err := m.page(ctx, id, r.Body, server.JSApiNamesLimit)
		names := make([]string, len(infos))
		for i, info := range infos {
			names[i] = info.Name
		}
		result = server.JSApiConsumerNamesResponse{ApiResponse: outcome(server.JSApiConsumerNamesResponseType, id, err), ApiPaged: page, Consumers: names}
	default:
		return nil, false
	}
	response.Data, _ = json.Marshal(result) // cannot fail: plain data
	return response, true
}

// outcome reports any error that is not JetStream's as temporary.
func outcome(responseType string, id geo.CommitLog, err error) server.ApiResponse {
	response := server.ApiResponse{Type: responseType}
	if err != nil && !errors.As(err, &response.Error) {
		response.Error = new(*server.NewJSClusterNotAvailError())
		response.Error.Description = fmt.Sprintf("%s is temporarily unavailable: %v; retry", id, err)
	}
	return response
}

// UnpinGroup returns the priority group in the body of a request to unpin.
func UnpinGroup(body []byte) (string, error) {
	var request server.JSApiConsumerUnpinRequest
	err := json.Unmarshal(body, &request)
	if err == nil && request.Group == "" {
		err = errors.New("consumer group not specified")
	}
	if err != nil {
		return "", server.NewJSInvalidJSONError(err)
	}
	return request.Group, nil
}

// page returns the consumers that a request for a list selects.
func (m *Manager) page(ctx context.Context, id geo.CommitLog, body []byte, limit int) ([]*server.ConsumerInfo, server.ApiPaged, error) {
	var request server.JSApiConsumersRequest
	var all []*server.ConsumerInfo
	err := jsapi.Decode(body, &request)
	if err == nil {
		all, err = m.Infos(ctx, id)
	}
	slices.SortFunc(all, func(a, b *server.ConsumerInfo) int { return strings.Compare(a.Name, b.Name) })
	offset := min(max(request.Offset, 0), len(all))
	page := append([]*server.ConsumerInfo{}, all[offset:min(offset+limit, len(all))]...)
	return page, server.ApiPaged{Total: len(all), Offset: offset, Limit: limit}, err
}
