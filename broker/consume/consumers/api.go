package consumers

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"geomq/broker/server/jsapi"
	"geomq/geo"

	"github.com/nats-io/nats-server/v2/server"
)

// Answer serves a client's request to a JetStream endpoint, such as CONSUMER.INFO.ORDERS@us-east.billing. It returns false if
// the request cannot concern a cursor, and JetStream should answer it.
func (m *Manager) Answer(endpoint string, body []byte) (response []byte, ok bool) {
	tokens := append(strings.Split(endpoint, "."), "")
	if len(tokens) < 4 || tokens[0] != "CONSUMER" {
		return nil, false
	}
	id, err := geo.ParseCommitLog(tokens[2])
	if err != nil || id.Log.Internal() {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), jsapi.Timeout)
	defer cancel()
	p := m.partOf(id)
	var page server.ApiPagedRequest
	_ = json.Unmarshal(body, &page) // the body is optional
	var result any
	switch name := tokens[3]; tokens[1] {
	case "INFO":
		info, err := m.Info(ctx, id, name)
		result = server.JSApiConsumerInfoResponse{ApiResponse: outcome(server.JSApiConsumerInfoResponseType, err), ConsumerInfo: info}
	case "DELETE":
		err := p.remove(ctx, name)
		result = server.JSApiConsumerDeleteResponse{ApiResponse: outcome(server.JSApiConsumerDeleteResponseType, err), Success: err == nil}
	case "LIST":
		result = p.listInfos(ctx, page.Offset)
	case "NAMES":
		result = p.listNames(ctx, page.Offset)
	default:
		return nil, false
	}
	response, _ = json.Marshal(result) // cannot fail: plain data
	return response, true
}

func outcome(responseType string, err error) server.ApiResponse {
	response := server.ApiResponse{Type: responseType}
	if err != nil && !errors.As(err, &response.Error) {
		response.Error = server.NewJSClusterNotAvailError()
	}
	return response
}

func (p *part) cursorInfos(ctx context.Context) (infos []*server.ConsumerInfo, err error) {
	err = whileUndecided(ctx, func() (err error) {
		infos, err = p.cursors.Infos(ctx)
		return err
	})
	return infos, err
}

// listInfos lists the part's cursors together with its JetStream consumers.
func (p *part) listInfos(ctx context.Context, offset int) (response server.JSApiConsumerListResponse) {
	infos, missing, err := p.jetStream.infos(ctx)
	if err == nil {
		var more []*server.ConsumerInfo
		more, err = p.cursorInfos(ctx)
		infos = append(infos, more...)
	}
	slices.SortFunc(infos, func(a, b *server.ConsumerInfo) int { return strings.Compare(a.Name, b.Name) })
	response.ApiResponse = outcome(server.JSApiConsumerListResponseType, err)
	response.Consumers, response.ApiPaged = paginate(infos, offset, server.JSApiListLimit)
	response.Missing = missing
	return response
}

func (p *part) listNames(ctx context.Context, offset int) (response server.JSApiConsumerNamesResponse) {
	names, err := p.allNames(ctx)
	slices.Sort(names)
	response.ApiResponse = outcome(server.JSApiConsumerNamesResponseType, err)
	response.Consumers, response.ApiPaged = paginate(slices.Compact(names), offset, server.JSApiNamesLimit)
	return response
}

func (p *part) allNames(ctx context.Context) (names []string, err error) {
	for more := true; more; {
		var page server.JSApiConsumerNamesResponse
		if err := p.manager.api.Read(ctx, "CONSUMER.NAMES."+p.id.Stream(), server.ApiPagedRequest{Offset: len(names)}, &page); err != nil {
			return nil, err
		}
		names = append(names, page.Consumers...)
		more = len(page.Consumers) > 0 && len(names) < page.Total
	}
	infos, err := p.cursorInfos(ctx)
	for _, info := range infos {
		names = append(names, info.Name)
	}
	return names, err
}

func paginate[T any](all []T, offset, limit int) ([]T, server.ApiPaged) {
	offset = min(max(offset, 0), len(all))
	page := append([]T{}, all[offset:min(offset+limit, len(all))]...)
	return page, server.ApiPaged{Total: len(all), Offset: offset, Limit: limit}
}

// Count returns the number of cursors on a stream, without a request. That of another broker may be slightly stale.
func (m *Manager) Count(stream string) int {
	if n, leads := m.service.Count(stream); leads {
		return n
	}
	return m.cfg.Cluster.Cursors(stream)
}

// CursorInfos returns the infos of a stream's cursors.
func (m *Manager) CursorInfos(ctx context.Context, stream string) ([]*server.ConsumerInfo, error) {
	id, err := geo.ParseCommitLog(stream)
	if err != nil || m.Count(stream) == 0 {
		return nil, nil
	}
	p := m.partOf(id)
	return p.cursorInfos(ctx)
}

// Export returns the cursors of a stream that this broker leads, for a backup.
func (m *Manager) Export(ctx context.Context, stream string) ([]server.SnapshotConsumerState, error) {
	id, err := geo.ParseCommitLog(stream)
	if err != nil || id.Log.Internal() {
		return nil, nil
	}
	return m.service.Client(id).Export(ctx)
}
