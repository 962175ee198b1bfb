package tenants

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
)

// A team's stream list has its own streams, followed by the logs that it may read.

// pageSize is the number of items per page.
const pageSize = 200

// teamList is a page of streams or consumers, as names or full infos.
type teamList struct {
	server.ApiResponse
	server.ApiPaged
	Streams   []json.RawMessage `json:"streams,omitempty"`
	Consumers []json.RawMessage `json:"consumers,omitempty"`
}

// requester sends a JetStream request.
type requester func(endpoint string, body []byte) ([]byte, error)

// collect appends the items of all pages, as transformed by keep, which returns nil to drop one.
func (all *teamList) collect(ask requester, endpoint string, request map[string]any, keep func(json.RawMessage) json.RawMessage) error {
	request = maps.Clone(request)
	for offset := 0; ; {
		request["offset"] = offset
		body, _ := json.Marshal(request) // cannot fail: it was parsed from JSON
		answer, err := ask(endpoint, body)
		if err != nil {
			return err
		}
		var page teamList
		if err := json.Unmarshal(answer, &page); err != nil {
			return err
		}
		if page.Error != nil {
			return page.Error
		}
		all.Type = page.Type
		for _, stream := range page.Streams {
			all.Streams = appended(all.Streams, keep(stream))
		}
		for _, consumer := range page.Consumers {
			all.Consumers = appended(all.Consumers, keep(consumer))
		}
		count := len(page.Streams) + len(page.Consumers)
		offset += count
		if count == 0 || jsapi.IsLast(page.ApiPaged) {
			return nil
		}
	}
}

func appended(all []json.RawMessage, one json.RawMessage) []json.RawMessage {
	if one == nil {
		return all
	}
	return append(all, one)
}

// paginate cuts the list to the requested page.
func (all *teamList) paginate(request map[string]any) {
	offset, _ := request["offset"].(float64)
	cut := func(some []json.RawMessage) []json.RawMessage {
		all.Total = max(all.Total, len(some))
		some = some[min(max(int(offset), 0), len(some)):]
		return some[:min(pageSize, len(some))]
	}
	all.Streams, all.Consumers = cut(all.Streams), cut(all.Consumers)
	all.Offset, all.Limit = int(offset), pageSize
}

// options decodes the body of a list request.
func options(body []byte) map[string]any {
	options := map[string]any{}
	_ = json.Unmarshal(body, &options) // the body is optional
	if options == nil {
		options = map[string]any{} // "null"
	}
	return options
}

// streams lists a team's own streams and the logs that it may read.
func (t *Teams) streams(team rights, r teamRequest) (any, error) {
	var all teamList
	request := options(r.msg.Data)
	own := func(endpoint string, body []byte) ([]byte, error) { return t.own.Request(r.msg.Header, endpoint, body) }
	err := all.collect(own, r.verb, request, slices.Clone[json.RawMessage])
	if err == nil {
		err = all.collect(t.ask, r.verb, request, func(one json.RawMessage) json.RawMessage {
			var name string
			var info struct{ Config struct{ Name string } }
			if json.Unmarshal(one, &name) != nil && json.Unmarshal(one, &info) == nil {
				name = info.Config.Name
			}
			if !team.reads(name) {
				return nil
			}
			return one
		})
	}
	all.paginate(request)
	return all, err
}

// consumers lists the team's consumers on a log.
func (t *Teams) consumers(team rights, r teamRequest) (any, error) {
	var all teamList
	request := options(r.msg.Data)
	err := all.collect(t.ask, r.verb+"."+r.stream, request, func(one json.RawMessage) (kept json.RawMessage) {
		var name string
		var info server.ConsumerInfo
		if json.Unmarshal(one, &name) == nil {
			if name, visible := team.VisibleConsumer(name); visible {
				kept, _ = json.Marshal(name) // cannot fail: a string
			}
		} else if json.Unmarshal(one, &info) == nil && team.rewrite(&info) {
			kept, _ = json.Marshal(info) // cannot fail: it was parsed from JSON
		}
		return kept
	})
	all.paginate(request)
	return all, err
}
