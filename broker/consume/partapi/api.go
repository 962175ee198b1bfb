package partapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

const (
	// listTimeout limits the queries for one page of a list, which may already have waited 4 s for a failed broker.
	listTimeout = 500 * time.Millisecond
	// maxListQueries limits those queries that are in flight.
	maxListQueries = 16
)

// Annotations provides the details of a stream info that are not stored with a part.
type Annotations interface {
	// Consumers returns the number of a part's cursors.
	Consumers(id geo.CommitLog) int
	// Metadata returns further metadata.
	Metadata(id geo.CommitLog) map[string]string
}

// API answers STREAM.INFO and STREAM.MSG.GET for parts, and describes them in lists.
type API struct {
	Reader      *Reader
	Annotations Annotations
}

// Answer serves a request to a JetStream endpoint. It returns false unless that is an info or a get for a part. The response
// may contain secret subjects.
func (a *API) Answer(endpoint string, header nats.Header, body []byte) (response []byte, ok bool) {
	verb, name, _ := strings.CutLast(endpoint, ".")
	id, err := geo.ParseLogOrView(name)
	if err != nil || (verb != "STREAM.INFO" && verb != "STREAM.MSG.GET") {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	responseType := server.JSApiStreamInfoResponseType
	serve := a.info
	if verb == "STREAM.MSG.GET" {
		responseType = server.JSApiMsgGetResponseType
		serve = a.get
	}
	var result any
	if requiresNewerServer(header) {
		err = server.NewJSRequiredApiLevelError()
	} else {
		result, err = serve(ctx, id, body)
	}
	if err != nil {
		result = server.ApiResponse{Type: responseType, Error: APIError(name, err)}
	}
	response, _ = json.Marshal(result) // JetStream's types always marshal
	return response, true
}

func requiresNewerServer(header nats.Header) bool {
	required := header.Get(server.JSRequiredApiLevel)
	if required == "" {
		return false
	}
	level, err := strconv.Atoi(required)
	return err != nil || level > server.JSApiLevel
}

func (a *API) get(ctx context.Context, id geo.CommitLog, body []byte) (any, error) {
	var request server.JSApiMsgGetRequest
	if err := jsapi.Decode(body, &request); err != nil {
		return nil, err
	}
	if err := CheckGet(&request); err != nil {
		return nil, err
	}
	m, err := a.Reader.Get(ctx, ownView(id), request)
	if err != nil {
		return nil, err
	}
	if m == nil {
		return nil, server.NewJSNoMessageFoundError()
	}
	return server.JSApiMsgGetResponse{Type: server.JSApiMsgGetResponseType, Message: m}, nil
}

func (a *API) info(ctx context.Context, id geo.CommitLog, body []byte) (any, error) {
	var request server.JSApiStreamInfoRequest
	if text := bytes.TrimSpace(body); bytes.HasPrefix(text, []byte("{")) || bytes.HasPrefix(text, []byte("[")) { // JetStream ignores other bodies
		if err := jsapi.Decode(body, &request); err != nil {
			return nil, err
		}
	}
	info, err := a.Reader.api.StreamInfo(ctx, id.Stream()) // it has the definition and the copies
	if err != nil {
		return nil, err
	}
	state, err := a.Reader.State(ctx, id, request)
	if err != nil {
		return nil, err
	}
	if request.DeletedDetails && state.NumDeleted > jsapi.MaxListedGaps {
		why := fmt.Sprintf("%s has %d deleted sequences, and at most %d can be listed: ask without deleted_details", id, state.NumDeleted, jsapi.MaxListedGaps)
		return nil, &server.ApiError{Code: 403, ErrCode: jsapi.CodeRefused, Description: why}
	}
	a.complete(id, info, state.StreamState)
	response := server.JSApiStreamInfoResponse{Type: server.JSApiStreamInfoResponseType, StreamInfo: info}
	if state.MatchingSubjects > 0 {
		response.ApiPaged = server.ApiPaged{Total: state.MatchingSubjects, Offset: max(request.Offset, 0), Limit: server.JSMaxSubjectDetails}
	}
	return response, nil
}

// complete turns the description of a part's stream into the info that clients receive.
func (a *API) complete(id geo.CommitLog, info *server.StreamInfo, state server.StreamState) {
	state.Consumers = info.State.Consumers + a.Annotations.Consumers(id)
	info.State = state
	info.Config.AllowDirect = HasDirectGets(id)
	metadata := map[string]string{}
	maps.Copy(metadata, info.Config.Metadata)
	delete(metadata, logdef.EscapedKey) // an origin returns all entries as their producers have sent them
	maps.Copy(metadata, a.Annotations.Metadata(id))
	info.Config.Metadata = metadata
}

// CompleteList replaces the infos of parts in a response to STREAM.LIST. If a part's leader does not answer in time,
// the part keeps the state that it has in the list.
func (a *API) CompleteList(response []byte) []byte {
	var page server.JSApiStreamListResponse
	if json.Unmarshal(response, &page) != nil || page.Error != nil {
		return response
	}
	ctx, cancel := context.WithTimeout(context.Background(), listTimeout)
	defer cancel()
	slots := make(chan struct{}, maxListQueries)
	var wg sync.WaitGroup
	for _, info := range page.Streams {
		id, err := geo.ParseLogOrView(info.Config.Name)
		if err != nil {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			state, err := a.Reader.State(ctx, id, server.JSApiStreamInfoRequest{})
			if err != nil {
				state.StreamState = info.State
			}
			a.complete(id, info, state.StreamState)
		})
	}
	wg.Wait()
	response, _ = json.Marshal(page) // JetStream's types always marshal
	return response
}
