package partapi

import (
	"cmp"
	"context"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/entry"
)

// View is a part as the clients of one stream see it.
type View struct {
	Part   geo.CommitLog
	Topics geo.Topics
	Form   part.Form
}

// ownView returns the View of the stream that has a part's name.
func ownView(id geo.CommitLog) View {
	return View{Part: id, Topics: geo.Topics{">"}, Form: part.Escaped}
}

// matching returns the view's topics that pass any of the filters. An invalid filter matches nothing.
func (v View) matching(filters ...string) geo.Topics {
	var valid geo.Topics
	for _, filter := range filters {
		if server.IsValidSubject(filter) {
			valid = append(valid, geo.Topic(filter))
		}
	}
	return v.Topics.Intersect(valid)
}

// CheckGet returns an error unless a request is valid for STREAM.MSG.GET.
func CheckGet(r *server.JSApiMsgGetRequest) error {
	if r.Batch > 0 || r.MaxBytes > 0 || selectsNothing(r) || isContradictory(r) {
		return server.NewJSBadRequestError()
	}
	return nil
}

func selectsNothing(r *server.JSApiMsgGetRequest) bool {
	return r.Seq == 0 && r.StartTime == nil && r.LastFor == "" && r.NextFor == ""
}

func isContradictory(r *server.JSApiMsgGetRequest) bool {
	if r.LastFor != "" {
		return r.Seq > 0 || r.StartTime != nil || r.NextFor != ""
	}
	return r.Seq > 0 && r.StartTime != nil
}

// Get returns the message that a valid request for one message selects, or nil.
func (r *Reader) Get(ctx context.Context, v View, request server.JSApiMsgGetRequest) (*server.StoredMsg, error) {
	e, err := r.getEntry(ctx, v, &request)
	if e == nil || err != nil {
		return nil, err
	}
	m := messageOf(e)
	if request.NoHeaders {
		m.Header = nil
	}
	return m, nil
}

func (r *Reader) getEntry(ctx context.Context, v View, request *server.JSApiMsgGetRequest) (*entry.Entry, error) {
	search := Search{Topics: v.matching(cmp.Or(request.LastFor, request.NextFor, ">")), Form: v.Form, Limit: 1}
	if len(search.Topics) == 0 {
		return nil, nil
	}
	if request.LastFor != "" {
		res, err := r.ask(ctx, query{Verb: verbLast, Part: v.Part, Search: search})
		if err != nil || len(res.Page.Entries) == 0 {
			return nil, err
		}
		return &res.Page.Entries[0], nil
	}
	first, err := r.startOf(ctx, v.Part, request)
	if err != nil {
		return nil, err
	}
	search.After = first - 1
	if request.NextFor == "" {
		search.Through = first
	}
	return r.First(ctx, v.Part, search)
}

// startOf returns the first offset that a request considers.
func (r *Reader) startOf(ctx context.Context, id geo.CommitLog, request *server.JSApiMsgGetRequest) (geo.Offset, error) {
	if request.StartTime != nil {
		return r.OffsetAt(ctx, id, *request.StartTime)
	}
	return geo.Offset(max(request.Seq, 1)), nil
}

func messageOf(e *entry.Entry) *server.StoredMsg {
	return &server.StoredMsg{Subject: string(e.Subject), Sequence: uint64(e.Offset), Header: e.Header, Data: e.Body, Time: time.Unix(0, e.Kept).UTC()}
}
