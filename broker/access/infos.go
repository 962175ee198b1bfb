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

	"geomq/broker/gate"
	"geomq/broker/jsapi"
	"geomq/geo/confirm"
	"geomq/geo/group"
)

// Ordinary clients ask for stream infos all the time, and a stream info names the subjects that the
// stream captures: for a replica, the subject at which it can be written. So clients get these answers
// from the agents, with the tokens left out.

// publicAPI is where the agents serve clients. Permissions are checked behind a mapping, so clients
// can't publish there by themselves.
const publicAPI = "GEOMQ.API."

// ConfirmSubject is where clients' requests to confirm.Subject arrive, followed by a
// stream's name. Whoever answers them does so by Conn.
const (
	ConfirmSubject = publicAPI + "CONFIRM."
	// FetchSubject is where requests for entries with a condition arrive, followed by a group's name.
	FetchSubject = publicAPI + "FETCH."
)

// appMappings are pairs of the subject that is published to and the one meant. They
// are few because the server tries each of them for every message that comes in.
func appMappings() [][2]string {
	return [][2]string{
		{jsapi.RawPrefix + ">", jsapi.Prefix + ">"},
		{confirm.Subject("*"), ConfirmSubject + "{{wildcard(1)}}"},
		{group.FetchSubject("*"), FetchSubject + "{{wildcard(1)}}"},
		{gate.QueueSubject + ">", gate.ShutSubject + ">"},
	}
}

// tokens are Tokens as they stand in captured subjects.
var tokens = regexp.MustCompile(`(geomq\.(?:r|seal|j|q)|GEOMQ\.Q)\.[0-9a-f]{32}`)

func withoutTokens(answer []byte) []byte {
	return tokens.ReplaceAll(answer, []byte("$1.hidden"))
}

// Infos makes of JetStream's answers about streams what clients may know.
type Infos struct {
	about atomic.Pointer[func(stream string) map[string]string]
}

// Tells is whether an endpoint is one of those that tell of streams.
func Tells(endpoint string) bool {
	return endpoint == "STREAM.LIST" || strings.HasPrefix(endpoint, infoEndpoint)
}

const infoEndpoint = "STREAM.INFO."

// For is what a client gets of an endpoint's answer.
func (i *Infos) For(endpoint string, answer []byte) []byte {
	answer = withAnEnd(withoutMirrors(withoutTokens(answer)))
	if about := i.about.Load(); about != nil {
		answer = withMore(answer, (*about)(strings.TrimPrefix(endpoint, infoEndpoint)))
	}
	return answer
}

// withAnEnd takes streams for which nobody answers out of the total of a list's last page. Clients ask until they have
// counted that many: for ever, while a broker stands still that keeps the last one.
func withAnEnd(answer []byte) []byte {
	var page struct {
		server.ApiPaged
		Streams []json.RawMessage
	}
	var list map[string]json.RawMessage
	if !bytes.Contains(answer, []byte(`"missing"`)) || json.Unmarshal(answer, &page) != nil || page.Streams == nil ||
		!jsapi.IsLast(page.ApiPaged) || json.Unmarshal(answer, &list) != nil {
		return answer
	}
	list["total"] = strconv.AppendInt(nil, int64(page.Offset+len(page.Streams)), 10)
	answer, _ = json.Marshal(list) // it was JSON: can't fail
	return answer
}

// withoutMirrors leaves out that a bucket which all regions have mirrors its log: clients would put into a
// bucket of the log's name.
func withoutMirrors(answer []byte) []byte {
	var info, config map[string]json.RawMessage
	if !bytes.Contains(answer, []byte(jsapi.MetaBucket)) || json.Unmarshal(answer, &info) != nil {
		return answer
	}
	var streams []json.RawMessage
	if json.Unmarshal(info["streams"], &streams) == nil {
		for i := range streams {
			streams[i] = withoutMirrors(streams[i])
		}
		info["streams"], _ = json.Marshal(streams) // here and below, what was JSON: can't fail
	} else if json.Unmarshal(info["config"], &config) == nil {
		delete(info, "mirror")
		delete(config, "mirror")
		info["config"], _ = json.Marshal(config)
	}
	answer, _ = json.Marshal(info)
	return answer
}

// About has clients that ask for a stream's info find in its metadata what of says of the
// stream by then; nothing is added where that is nothing.
func (i *Infos) About(of func(stream string) map[string]string) { i.about.Store(&of) }

// withMore is a stream's info with more metadata.
func withMore(answer []byte, more map[string]string) []byte {
	var info, config map[string]json.RawMessage
	metadata := map[string]string{}
	if len(more) == 0 || json.Unmarshal(answer, &info) != nil || json.Unmarshal(info["config"], &config) != nil {
		return answer // an error's
	}
	_ = json.Unmarshal(config["metadata"], &metadata) // there may be none
	maps.Copy(metadata, more)
	config["metadata"], _ = json.Marshal(metadata) // strings and what was JSON: can't fail
	info["config"], _ = json.Marshal(config)
	answer, _ = json.Marshal(info)
	return answer
}
