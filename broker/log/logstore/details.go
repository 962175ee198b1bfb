package logstore

import (
	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/store/engine"
)

// Details describes this broker's copies of logs for the monitoring page /jsz. Only those that it leads name a leader.
func (s *Store) Details() (details []server.StreamDetail) {
	e := s.engine.Load()
	if e == nil {
		return nil
	}
	for own := range e.Copies() {
		store, err := e.Open(own.ID)
		if err != nil {
			continue
		}
		info, err := s.infoOf(&engine.State{Info: *own, Extent: store.Extent()})
		if err != nil { // it is not a log
			continue
		}
		detail := server.StreamDetail{Name: info.Config.Name, Created: info.Created, State: info.State, Cluster: new(server.ClusterInfo)}
		if e.Leads(own.ID) {
			detail.Cluster.Leader = s.cfg.Name
		}
		details = append(details, detail)
	}
	return details
}
