package apiserver

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// catalog lists what a caller can use in one region.
type catalog struct {
	Region  geo.Region      `json:"region"`
	Regions []catalogRegion `json:"regions"`
	Logs    []catalogLog    `json:"logs"`
	Buckets []catalogBucket `json:"buckets"`
	// Publish lists the topics to which the caller may publish.
	Publish []geo.Topic `json:"publish"`
}

type catalogRegion struct {
	Name  geo.Region `json:"name"`
	Nodes []string   `json:"nodes"`
}

type catalogLog struct {
	Name   geo.LogName `json:"name"`
	Topics []geo.Topic `json:"topics"`
	api.Retention
	Streams []catalogStream `json:"streams"`
}

type catalogStream struct {
	Stream  string     `json:"stream"`
	Origin  geo.Region `json:"origin"`
	Queue   int        `json:"queue"` // -1 unless the log has numbered queues
	First   geo.Offset `json:"first"`
	Last    geo.Offset `json:"last"`
	Entries uint64     `json:"entries"`
	Bytes   uint64     `json:"bytes"`
}

type catalogBucket struct {
	Name    geo.Bucket `json:"name"`
	Home    geo.Region `json:"home"`
	History int        `json:"history"`
	// Stream has an entry for each revision, whose subject is SubjectPrefix and the key.
	Stream        string `json:"stream"`
	SubjectPrefix string `json:"subject_prefix"`
}

func (s *Server) serveCatalog(w http.ResponseWriter, r *http.Request) {
	if s.elsewhere(w, r) {
		return
	}
	local := s.local()
	st := visibleTo(r).status(local)
	c := catalog{Region: st.Region, Regions: []catalogRegion{}, Logs: []catalogLog{}, Buckets: []catalogBucket{}, Publish: []geo.Topic{}}
	for _, region := range st.Regions {
		if api.IsWitness(&local, region.Name) {
			continue
		}
		shown := catalogRegion{Name: region.Name, Nodes: []string{}}
		for _, n := range region.Nodes {
			shown.Nodes = append(shown.Nodes, n.Name)
		}
		c.Regions = append(c.Regions, shown)
	}
	for _, b := range st.Buckets {
		c.Buckets = append(c.Buckets, catalogBucket{b.Name, b.Home, b.History, b.Log, strings.TrimSuffix(string(b.Name.Topic()), ">")})
	}
	slices.SortFunc(st.Logs, func(a, b api.Log) int { return cmp.Compare(a.Stream, b.Stream) })
	logs := slices.Concat(st.Logs, st.Retired) // retired streams, such as those of a log that is no longer configured, can still be read
	slices.SortStableFunc(logs, func(a, b api.Log) int { return cmp.Compare(a.Log, b.Log) })
	for _, l := range logs {
		id, err := geo.ParseCommitLog(l.Stream)
		if err != nil || l.View() || id.Compacted() || l.Log.Internal() {
			continue
		}
		if len(c.Logs) == 0 || c.Logs[len(c.Logs)-1].Name != l.Log {
			if l.State == api.LogRetired {
				l.Topics = nil // nothing can be published to it
			}
			c.Logs = append(c.Logs, catalogLog{Name: l.Log, Topics: append([]geo.Topic{}, l.Topics...), Retention: l.Retention})
		}
		log := &c.Logs[len(c.Logs)-1]
		log.Streams = append(log.Streams, catalogStream{l.Stream, l.Origin, int(id.Queue), l.First, l.Last, l.Entries, l.Bytes})
	}
	switch a := callerOf(r.Context()); {
	case a.role.Covers(s.operations["message/publish"].requiredRole()):
		for _, log := range c.Logs {
			if log.Name == log.Name.Base() {
				c.Publish = append(c.Publish, log.Topics...)
			}
		}
	case a.team != nil:
		c.Publish = append(c.Publish, a.team.Publish...)
	}
	api.WriteJSON(w, http.StatusOK, c)
}

func (s *Server) serveClients(w http.ResponseWriter, r *http.Request, list api.ListConnections) error {
	if s.elsewhere(w, r) {
		return nil
	}
	all, err := list()
	team := visibleTo(r)
	all = slices.DeleteFunc(append([]api.Connection{}, all...), func(c api.Connection) bool { return team != nil && c.Team != team.Name })
	return respond(w, map[string]any{"clients": all[:min(len(all), maxPage)], "total": len(all)}, err)
}
