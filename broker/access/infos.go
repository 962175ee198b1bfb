package access

import (
	"bytes"
	"encoding/json"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/gate"
	"geomq/broker/server/jsapi"
	"geomq/geo/confirm"
	"geomq/geo/group"
)

// A stream info lists the stream's subjects, which for a replica include the subject at which it can be written. The
// agents therefore answer clients' stream info requests, with the tokens redacted.

// publicAPI is the prefix at which the agents serve clients. Permissions are checked after mapping, so clients cannot
// publish to it directly.
const publicAPI = "GEOMQ.API."

// ConfirmSubject, followed by a stream name, receives client requests to confirm.Subject. Responders must reply on
// Conn.
const (
	ConfirmSubject = publicAPI + "CONFIRM."
	// FetchSubject, followed by a group name, receives filtered fetch requests.
	FetchSubject = publicAPI + "FETCH."
	// AckSubject is where a standalone broker maps the acknowledgements of its clients.
	AckSubject = publicAPI + "ACK"
)

// appMappings returns the subject mappings of account APP as (source, destination) pairs. Keep the list short: the
// server tries each mapping for every incoming message.
func appMappings() [][2]string {
	return [][2]string{
		{jsapi.RawPrefix + ">", jsapi.Prefix + ">"},
		{confirm.Subject("*"), ConfirmSubject + "{{wildcard(1)}}"},
		{group.FetchSubject("*"), FetchSubject + "{{wildcard(1)}}"},
		{gate.QueueSubject + ">", gate.BlockedSubject + ">"},
	}
}

// tokens matches Tokens in stream subjects.
var tokens = regexp.MustCompile(`(geomq\.(?:r|seal|j|q)|GEOMQ\.Q)\.[0-9a-f]{32}`)

func withoutTokens(response []byte) []byte {
	return tokens.ReplaceAll(response, []byte("$1.hidden"))
}

// Infos rewrites JetStream's stream info responses for clients.
type Infos struct {
	// Cursors returns the number of a stream's consumers that JetStream does not know.
	Cursors func(stream string) int

	extraMetadata atomic.Pointer[func(stream string) map[string]string]
}

// IsInfoEndpoint reports whether endpoint returns stream info.
func IsInfoEndpoint(endpoint string) bool {
	return endpoint == "STREAM.LIST" || strings.HasPrefix(endpoint, infoEndpoint)
}

const infoEndpoint = "STREAM.INFO."

// For returns the response of endpoint as clients may see it.
func (i *Infos) For(endpoint string, response []byte) []byte {
	response = withReachableTotal(withoutMirrors(withoutTokens(response)))
	response = i.withCursors(response)
	if extraMetadata := i.extraMetadata.Load(); extraMetadata != nil {
		response = withMetadata(response, (*extraMetadata)(strings.TrimPrefix(endpoint, infoEndpoint)))
	}
	return response
}

// withCursors adds the cursors to the consumer counts in a stream info or a list of them.
func (i *Infos) withCursors(response []byte) []byte {
	var parsed struct {
		Config struct{ Name string }
		State  struct {
			Consumers int `json:"consumer_count"`
		}
		Streams []json.RawMessage
	}
	if json.Unmarshal(response, &parsed) != nil {
		return response
	}
	cursors := i.Cursors(parsed.Config.Name)
	if cursors == 0 && len(parsed.Streams) == 0 {
		return response
	}
	var info, state map[string]json.RawMessage
	_ = json.Unmarshal(response, &info) // cannot fail, here and below: it has been parsed
	if json.Unmarshal(info["state"], &state) == nil {
		state["consumer_count"], _ = json.Marshal(parsed.State.Consumers + cursors)
		info["state"], _ = json.Marshal(state)
	} else {
		for at, stream := range parsed.Streams {
			parsed.Streams[at] = i.withCursors(stream)
		}
		info["streams"], _ = json.Marshal(parsed.Streams)
	}
	response, _ = json.Marshal(info)
	return response
}

// withReachableTotal excludes unresponsive streams from the total on the last page of a list. Clients request pages
// until they reach the total, so they would loop forever while the broker that hosts the last stream is stalled.
func withReachableTotal(response []byte) []byte {
	var page struct {
		server.ApiPaged
		Streams []json.RawMessage
	}
	var list map[string]json.RawMessage
	if !bytes.Contains(response, []byte(`"missing"`)) || json.Unmarshal(response, &page) != nil || page.Streams == nil ||
		!jsapi.IsLast(page.ApiPaged) || json.Unmarshal(response, &list) != nil {
		return response
	}
	list["total"] = strconv.AppendInt(nil, int64(page.Offset+len(page.Streams)), 10)
	response, _ = json.Marshal(list) // cannot fail: it was parsed from JSON
	return response
}

// withoutMirrors hides that a multi-region bucket mirrors its log. Otherwise clients would send puts to a bucket named
// after the log.
func withoutMirrors(response []byte) []byte {
	var info, config map[string]json.RawMessage
	if !bytes.Contains(response, []byte(jsapi.MetaBucket)) || json.Unmarshal(response, &info) != nil {
		return response
	}
	var streams []json.RawMessage
	if json.Unmarshal(info["streams"], &streams) == nil {
		for i := range streams {
			streams[i] = withoutMirrors(streams[i])
		}
		info["streams"], _ = json.Marshal(streams) // cannot fail, here and below: it was parsed from JSON
	} else if json.Unmarshal(info["config"], &config) == nil {
		delete(info, "mirror")
		delete(config, "mirror")
		info["config"], _ = json.Marshal(config)
	}
	response, _ = json.Marshal(info)
	return response
}

// SetMetadataFunc sets a function whose result is added to the metadata in each stream info response.
func (i *Infos) SetMetadataFunc(of func(stream string) map[string]string) { i.extraMetadata.Store(&of) }

// withMetadata adds metadata to a stream info response.
func withMetadata(response []byte, more map[string]string) []byte {
	var info, config map[string]json.RawMessage
	metadata := map[string]string{}
	if len(more) == 0 || json.Unmarshal(response, &info) != nil || json.Unmarshal(info["config"], &config) != nil {
		return response // an error response
	}
	_ = json.Unmarshal(config["metadata"], &metadata) // may be absent
	maps.Copy(metadata, more)
	config["metadata"], _ = json.Marshal(metadata) // cannot fail: only strings and parsed JSON
	info["config"], _ = json.Marshal(config)
	response, _ = json.Marshal(info)
	return response
}
