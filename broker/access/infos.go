package access

import (
	"bytes"
	"encoding/json"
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

// A stream info lists the stream's subjects, which for one of several queues contain the token with which it can be written. The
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

// IsInfoEndpoint reports whether endpoint returns stream info.
func IsInfoEndpoint(endpoint string) bool {
	return endpoint == "STREAM.LIST" || strings.HasPrefix(endpoint, infoEndpoint)
}

const infoEndpoint = "STREAM.INFO."

// Redact returns a stream info response, or a list of them, as clients may see it.
func Redact(response []byte) []byte {
	return withReachableTotal(withoutMirrors(withoutTokens(response)))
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
		config["allow_direct"] = json.RawMessage("true") // geomq answers them
		info["config"], _ = json.Marshal(config)
	}
	response, _ = json.Marshal(info)
	return response
}

// Infos holds the source of further metadata in the stream infos of parts. The zero value adds none.
type Infos struct {
	metadata atomic.Pointer[func(stream string) map[string]string]
}

// SetMetadataFunc sets that source.
func (i *Infos) SetMetadataFunc(of func(stream string) map[string]string) { i.metadata.Store(&of) }

// Metadata returns the further metadata of a stream.
func (i *Infos) Metadata(stream string) map[string]string {
	if of := i.metadata.Load(); of != nil {
		return (*of)(stream)
	}
	return nil
}
