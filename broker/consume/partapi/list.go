package partapi

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// listPage is a response to STREAM.NAMES or STREAM.LIST.
type listPage struct {
	server.ApiResponse
	server.ApiPaged
	Streams []json.RawMessage `json:"streams"`
	Missing []string          `json:"missing,omitempty"`
	Offline map[string]string `json:"offline,omitempty"`
}

// AddToList adds the parts to JetStream's response to STREAM.NAMES or STREAM.LIST. They follow its last stream. A part whose leader
// does not answer in time is missing from a list of infos, and from a lookup by subject.
func (a *API) AddToList(endpoint string, body, response []byte) []byte {
	var request server.JSApiStreamNamesRequest
	var page listPage
	if jsapi.Decode(body, &request) != nil || json.Unmarshal(response, &page) != nil || page.Error != nil {
		return response
	}
	items, missing, err := a.listItems(endpoint, request.Subject)
	if err != nil {
		response, _ = json.Marshal(server.ApiResponse{Type: page.Type, Error: APIError("the list of streams", err)}) // plain data
		return response
	}
	offset := max(request.Offset, 0)
	answered := page.Total - len(page.Missing)
	if offset+page.Limit >= page.Total {
		page.Streams = append(page.Streams, items[min(max(offset-answered, 0), len(items)):]...)
		page.Missing = append(page.Missing, missing...)
		page.Offset = offset
		page.Total = answered // clients request pages until they reach the total
		page.Limit = max(page.Limit, len(page.Streams))
	}
	page.Total += len(items)
	response, _ = json.Marshal(page) // it was parsed from JSON
	return response
}

// listItems returns the names or the infos of the parts that capture a subject, or of all parts if that is empty.
func (a *API) listItems(endpoint, subject string) (items []json.RawMessage, missing []string, _ error) {
	add := func(item any) {
		encoded, _ := json.Marshal(item) // it is plain data
		items = append(items, encoded)
	}
	parts := a.Reader.api.Parts
	if endpoint == "STREAM.NAMES" && subject == "" {
		for _, id := range parts.Names() {
			add(id.Stream())
		}
		return items, nil, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), listTimeout)
	defer cancel()
	infos, silent, err := parts.Infos(ctx)
	for _, info := range infos {
		overlaps := func(captured string) bool { return geo.Topic(captured).Overlaps(geo.Topic(subject)) }
		switch {
		case subject != "" && !slices.ContainsFunc(info.Config.Subjects, overlaps):
		case endpoint == "STREAM.NAMES":
			add(info.Config.Name)
		default:
			add(info)
		}
	}
	for _, id := range silent {
		missing = append(missing, id.Stream())
	}
	return items, missing, err
}

// AddToAccountInfo adds the parts and their cursors to JetStream's response to INFO. As for a stream, each copy counts with the size of
// its messages before compression. The bytes of a part whose leader does not answer in time are missing, because libraries send this
// request before they create a bucket.
func (a *API) AddToAccountInfo(response []byte) []byte {
	var account server.JSApiAccountInfoResponse
	if json.Unmarshal(response, &account) != nil || account.JetStreamAccountStats == nil {
		return response
	}
	parts := a.Reader.api.Parts
	for _, id := range parts.Names() {
		account.Streams++
		account.Consumers += a.Annotations.Consumers(id)
	}
	ctx, cancel := context.WithTimeout(context.Background(), listTimeout)
	defer cancel()
	infos, _, _ := parts.Infos(ctx) // there are none while the storage restarts
	for _, info := range infos {
		account.Store += info.State.Bytes * uint64(max(info.Config.Replicas, 1))
	}
	response, _ = json.Marshal(account) // it was parsed from JSON
	return response
}
