package virtual

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// importerName begins the connection names of geomq's importer. All of its versions look up the stream that stores a
// subject, and compare it with the stream in publish acknowledgements.
const importerName = "geomq import"

// addToList adds the virtual streams to a page of STREAM.NAMES or STREAM.LIST. They follow the last real stream. In a
// lookup by subject, a log's virtual stream replaces its parts.
func (s *streamAPI) addToList(c Caller, endpoint string, body, response []byte) []byte {
	var request server.JSApiStreamNamesRequest
	var page streamPage
	r := &apiRequest{Body: body, Stream: Stream{Name: "the list of streams"}}
	if jsapi.Decode(r.Body, &request) != nil || json.Unmarshal(response, &page) != nil || page.Error != nil || strings.HasPrefix(c.Program, importerName) {
		return response
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	streams, err := s.names.streamsOf(ctx, &c)
	if err != nil {
		return encode(r, nil, err)
	}
	infos, listed := page.infos(), len(page.Streams)
	last := max(request.Offset, 0)+listed >= page.Total
	added := max(request.Offset-page.Total, 0) // items added by earlier pages
	if request.Subject != "" {
		streams = slices.DeleteFunc(streams, func(s Stream) bool { return s.Name != string(s.Log) || !s.Topics.Overlaps(geo.Topic(request.Subject)) })
		page.Streams = slices.DeleteFunc(page.Streams, func(item json.RawMessage) bool {
			id, err := geo.ParseCommitLog(nameOf(item))
			return err == nil && slices.ContainsFunc(streams, func(s Stream) bool { return s.Log == id.Log })
		})
	}
	page.Total += len(streams) - (listed - len(page.Streams))
	if !last {
		return encode(r, page, nil)
	}
	for _, stream := range streams[min(added, len(streams)):] {
		var item any = stream.Name
		if endpoint == "STREAM.LIST" {
			item, err = s.streamInfo(ctx, &stream, false, func(ctx context.Context, id geo.CommitLog) (server.StreamState, error) {
				if info := infos[id.Stream()]; info != nil {
					return info.State, nil
				}
				if slices.Contains(page.Missing, id.Stream()) {
					return server.StreamState{}, context.DeadlineExceeded
				}
				return s.statesOf("")(ctx, id)
			})
		}
		if err != nil {
			return response // the node is starting
		}
		page.Streams = append(page.Streams, encode(r, item, nil))
	}
	return encode(r, page, nil)
}

// streamPage is a response to STREAM.NAMES or STREAM.LIST.
type streamPage struct {
	server.ApiResponse
	server.ApiPaged
	Streams []json.RawMessage `json:"streams"`
	Missing []string          `json:"missing,omitempty"`
	Offline map[string]string `json:"offline,omitempty"`
}

// infos returns the stream infos on the page by name.
func (p *streamPage) infos() map[string]*server.StreamInfo {
	infos := map[string]*server.StreamInfo{}
	for _, item := range p.Streams {
		if info := new(server.StreamInfo); json.Unmarshal(item, info) == nil && !slices.Contains(p.Missing, info.Config.Name) {
			infos[info.Config.Name] = info
		}
	}
	return infos
}

func nameOf(item json.RawMessage) (name string) {
	var info struct{ Config struct{ Name string } }
	if json.Unmarshal(item, &name) != nil && json.Unmarshal(item, &info) == nil {
		return info.Config.Name
	}
	return name
}
